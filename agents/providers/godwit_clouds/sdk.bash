# Where the clouds' SDKs are installed, and how a provider is run with its SDK.
# shellcheck shell=bash

readonly shared_sdks=/opt/godwit/sdk

# Root never uses a home folder, which may be another user's under sudo.
own_sdks() {
    if ((EUID == 0)); then echo "$shared_sdks"; else echo "${XDG_DATA_HOME:-${HOME:-}/.local/share}/godwit/sdk"; fi
}

# run_provider FOLDER NAME
run_provider() { run_with_sdk "$1" "$2" godwit_clouds "$2"; }

# run_with_sdk FOLDER NAME MODULE [ARGUMENT ...]
run_with_sdk() {
    local python=${MACHINE_SETTING_PYTHON:-}
    if [[ -z $python ]]; then
        python=$(own_sdks)/$2/bin/python
        [[ -x $python ]] || python=$shared_sdks/$2/bin/python
    fi
    if [[ ! -x $python ]]; then
        echo "there is no $python; run $1/install-sdk $2" >&2
        exit 69
    fi
    cd "$1" && exec "$python" -B -E -s -m "${@:3}"
}
