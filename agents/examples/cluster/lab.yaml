cluster: lab
package: ./godwit.deb
sites:
  - name: campus
    nodes: [root@node1.example.org, root@node2.example.org, root@node3.example.org]
storage:
  - {name: homes, path: /srv/homes, node: node1, home: 20GiB, userLimit: 50GiB}
workspaces: [jupyter]
accounts:
  - {name: physics, cpus: 64, members: [ada]}
