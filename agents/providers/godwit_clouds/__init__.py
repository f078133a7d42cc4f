"""Providers of kind `exec` for Azure, Google Cloud and OpenNebula. See operating/other-clouds.md in the manual."""
