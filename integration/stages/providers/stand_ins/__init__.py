"""Stand-ins for Azure, Google Cloud and OpenNebula, of which no server can run in a test.

Their requests and replies are checked against the models in the makers' SDKs. Their behaviour follows the makers'
documentation, and has not been compared with the real clouds.
"""
