// The files and runtime commands that make HAProxy serve a sanitized configuration.
extension ProxyConfiguration {
    /// The content of haproxy.cfg.
    ///
    /// Users' host names and paths appear only in ``routeMap`` and ``certificateList(in:)``.
    func text(_ settings: ProxySettings, user: String, threads: Int) -> String {
        let folder = settings.folder
        func bind(_ port: Int) -> String {
            "bind \(settings.address):\(port)" + (settings.address == "::" ? " v4v6" : "")
        }
        let binds =
            (settings.httpPort == 0 ? [] : [bind(settings.httpPort)])
            + (settings.httpsPort == 0
                ? [] : [bind(settings.httpsPort) + " ssl crt-list \(folder)/crt-list strict-sni"])
        var text = """
            # Written by godwitd, which overwrites any change.
            global
              user \(user)
              gid 65534
              chroot \(folder)/jail
              nbthread \(threads)
              fd-hard-limit 32768
              noreuseport
              mworker-max-reloads 50
              ssl-load-extra-files none
              stats socket \(folder)/admin mode 600 level admin
              log fd@3 format raw local0 info
              .if version_atleast(3.1.2)
                tune.lua.bool-sample-conversion normal
              .endif
              lua-load \(folder)/hold.lua
            defaults
              mode http
              log global
              balance leastconn
              option dontlognull
              option redispatch 1
              option tcpka
              # An instance keeps its address when it restarts on another node, so only a probe ends an idle connection
              # to the lost one. Ten minutes of probes outlast a checkpoint.
              srvtcpka-idle 10s
              srvtcpka-intvl 10s
              srvtcpka-cnt 60
              retries 5
              timeout connect 1s
              timeout client 60s
              timeout server 300s
              timeout tunnel 24h
            frontend entry
              \(binds.joined(separator: "\n  "))
              bind \(folder)/jail/relay name relay mode 600 user \(user)
              timeout http-request 10s
              timeout http-keep-alive 60s
              acl relayed so_name -m str relay
              http-request set-header X-Forwarded-For %[src] unless relayed
              http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)] unless relayed
              http-request del-header Forwarded
            \(Self.routing(in: folder, retriesIf: "METH_GET { fe_conn(attempt) lt 2000 }"))
            \(Self.retrySections(in: folder, user: user))
            backend successor
              option http-server-close
              server next unix@/relay

            """
        for pool in pools {
            if let port = pool.tcpPort {
                text += """
                    listen \(pool.name)
                      mode tcp
                      \(bind(port))
                      log-format "%b"
                      tcp-request inspect-delay 65s
                      tcp-request content set-var(txn.backend) fe_name
                      tcp-request content lua.hold if { nbsrv eq 0 }

                    """
            } else {
                text += "backend \(pool.name)\n"
            }
            // Without `linger` each check ends with a reset, which many servers log.
            text += "  option tcp-check\n  tcp-check connect default linger\n"
            for server in pool.servers {
                text += "  server \(server.name) \(pool.options(of: server))\(server.isEnabled ? "" : " disabled")\n"
            }
        }
        return text
    }

    /// The frontend rules that choose a request's pool, and hold the request while the pool has no server.
    private static func routing(in folder: String, retriesIf condition: String = "FALSE") -> String {
        """
          log-format "%b %Tw %Tc %Tr %Ta"
          option idle-close-on-response
          http-request set-var(txn.path) path,concat(/)
          http-request set-var(txn.backend) req.hdr(host),field(1,:),field(1,/),lower,concat(,txn.path),map_beg(\(folder)/routes)
          http-request return status 404 content-type text/plain string "No service has this host name and path.\\n" unless { var(txn.backend) -m found }
          http-request set-var(txn.backend) str(repeat) if \(condition)
          http-request lua.hold if { var(txn.backend),nbsrv eq 0 } !{ stopping }
          use_backend successor if { stopping }
          use_backend %[var(txn.backend)]
        """
    }

    /// The sections that send a GET once more after an empty response.
    ///
    /// A backend has a single retry count for failed connections and empty responses. If a pool retried both, a request
    /// that crashes its server could crash six servers (one attempt and five retries). So a GET passes through the
    /// proxy twice, with a separate retry count for each kind of failure. The number of such GETs is bounded, because
    /// each needs a second connection.
    private static func retrySections(in folder: String, user: String) -> String {
        """
        backend repeat
          balance first
          retries 1
          retry-on conn-failure empty-response
          timeout server 370s
          http-request set-log-level silent
          server first unix@/first
          server second unix@/second
        frontend attempt
          bind \(folder)/jail/first mode 600 user \(user)
          bind \(folder)/jail/second name second mode 600 user \(user)
          errorfile 502 /dev/null
          timeout http-keep-alive 70s
          http-request lua.pause if { so_name -m str second }
        \(routing(in: folder))
        """
    }

    /// Prefixes of `HOST/PATH/` with their backends, the longest first.
    var routeMap: String {
        routes.map { (key: $0.host + $0.path + ($0.path.hasSuffix("/") ? "" : "/"), serviceID: $0.serviceID) }
            .sorted { ($1.key.utf8.count, $0.key) < ($0.key.utf8.count, $1.key) }
            .map { "\($0.key) \(BackendName(serviceID: $0.serviceID))\n" }.joined()
    }

    /// The content of the crt-list file.
    ///
    /// It restricts each certificate to its route's host name, even if it covers other names.
    func certificateList(in folder: String) -> String {
        certificates.keys.sorted().map { "\(folder)/\($0) \($0)\n" }.joined()
    }

    /// The runtime commands that update a running proxy's servers to this configuration, with additions before
    /// removals.
    func commands(from currentServers: [ServerStatistics]) -> [String] {
        let byBackend = Dictionary(grouping: currentServers, by: \.backend)
        var additions = [String]()
        var removals = [String]()
        for pool in pools {
            var staleServers = Dictionary((byBackend[pool.name] ?? []).map { ($0.name, $0) }) { first, _ in first }
            for server in pool.servers {
                let id = "\(pool.name)/\(server.name)"
                let existing = staleServers.removeValue(forKey: server.name)
                if existing == nil {
                    additions.append("add server \(id) \(pool.options(of: server))")
                } else if existing?.endpoint != server.endpoint {
                    additions.append("set server \(id) addr \(server.address) port \(server.port)")
                    // The container at the old address is gone, and a lost node closes none of its connections.
                    additions.append("shutdown sessions server \(id)")
                }
                guard server.isEnabled != (existing?.isEnabled ?? false) else { continue }
                if server.isEnabled {
                    additions += ["enable health \(id)", "enable server \(id)"]
                } else {
                    removals.append("disable server \(id)")
                }
            }
            for id in staleServers.keys.sorted().map({ "\(pool.name)/\($0)" }) {
                removals += ["disable server \(id)", "shutdown sessions server \(id)", "del server \(id)"]
            }
        }
        return additions + removals
    }

    /// The servers of a pre-reload worker that still have connections, but were removed or have changed address.
    func staleServers(in currentServers: [ServerStatistics]) -> [ServerStatistics] {
        currentServers.filter { row in
            guard row.inFlight > 0, let pool = pools.first(where: { $0.name == row.backend }) else { return false }
            return !pool.servers.contains { $0.name == row.name && $0.endpoint == row.endpoint }
        }
    }

    /// The Lua script that makes a request wait while its backend has no server.
    ///
    /// At most 512 requests wait per backend, each for at most 60 s.
    static let holdScript = """
        local waiters, last = {}, 0

        -- HAProxy may end a script without notice, so each waiter notes the time at which it last ran.
        local function count(backend)
          local found, now = 0, core.now().sec
          for id, seen in pairs(waiters[backend] or {}) do
            if now - seen > 5 then waiters[backend][id] = nil else found = found + 1 end
          end
          return found
        end

        core.register_action("hold", {"http-req", "tcp-req"}, function(txn)
          local backend = txn:get_var("txn.backend")
          if count(backend) >= 512 then return end
          last = last + 1
          local id, own, began = last, waiters[backend] or {}, core.now().sec
          local now = began
          waiters[backend], own[id] = own, now
          txn:Info("wait " .. backend)
          while txn.f:nbsrv(backend) == 0 and txn.sf:stopping() == "0" and now - began < 60 do
            core.msleep(now - began < 3 and 5 or 50)
            now = core.now().sec
            own[id] = now
          end
          own[id] = nil
        end)

        -- A dying server may still accept a connection after it has closed the others.
        core.register_action("pause", {"http-req"}, function() core.msleep(100) end)

        core.register_cli({"show", "waiting"}, "show waiting", function(applet)
          local lines = {}
          for backend in pairs(waiters) do lines[#lines + 1] = backend .. " " .. count(backend) .. "\\n" end
          applet:send(table.concat(lines))
        end)

        """
}

extension ProxyConfiguration.Pool {
    /// The options of a `server` line.
    ///
    /// They include HAProxy's own health check, so that it avoids a dead server even while the agent or the leader is
    /// down.
    fileprivate func options(of server: ProxyConfiguration.Server) -> String {
        server.endpoint + (sendsProxyProtocol ? " send-proxy-v2" : "")
            + " check inter 2s fastinter 200ms downinter 200ms rise 1 fall 2"
    }
}
