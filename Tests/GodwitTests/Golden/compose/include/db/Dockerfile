FROM busybox AS last
