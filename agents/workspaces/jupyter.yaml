# godwit workspace template apply jupyter.yaml
workspace: jupyter
description: JupyterLab with Python
image: quay.io/jupyter/base-notebook:latest   # or any other image with jupyter-lab and bash
resources: {cpus: 1, memory: 2GiB}
sleep: {after: 30m}

home: /home/jovyan
workingDirectory: /home/jovyan
port: 8888
path: /lab

command:
  - bash
  - -ec
  - |
    # Jupyter's images activate conda and set up Spark in these hooks. Their entry point would also change the user.
    if [[ -e /usr/local/bin/run-hooks.sh ]]; then
      source /usr/local/bin/run-hooks.sh /usr/local/bin/start-notebook.d
      source /usr/local/bin/run-hooks.sh /usr/local/bin/before-notebook.d
    fi
    # Both SQLite databases stay in memory. In the home folder, another workspace could change them and block a
    # restore; elsewhere, SQLite takes a restored file for a replaced one and refuses to write.
    mkdir -p $IPYTHONDIR/profile_default
    echo 'c.HistoryManager.hist_file = ":memory:"' >$IPYTHONDIR/profile_default/ipython_config.py
    options=(--NotebookNotary.db_file=:memory:)
    # Godwit has authenticated the user and checked the host name.
    options+=(--IdentityProvider.token= --ServerApp.allow_remote_access=True)
    # No requests to the internet that the user has not made.
    options+=(--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate --LabApp.news_url=None)
    options+=(--LabApp.extension_manager=readonly)
    exec jupyter-lab --ip=127.0.0.1 --port=8888 --no-browser --allow-root "${options[@]}"
env:
  HOME: /home/jovyan
  SHELL: /bin/bash
  IPYTHONDIR: /tmp/ipython
  JUPYTER_RUNTIME_DIR: /tmp/jupyter

# A cell that waits for a download or a GPU uses no CPU, but its kernel is busy.
busy:
  - bash
  - -c
  - exec 3<>/dev/tcp/127.0.0.1/8888 && printf 'GET /api/kernels HTTP/1.0\r\n\r\n' >&3 && grep -q '"busy"' <&3
