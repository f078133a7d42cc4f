import ClusterModel

// The Lua code that the proxy loads.
extension ProxyConfiguration {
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

    /// The Lua script that asks the agent about logins, as ``LoginExchange`` describes.
    ///
    /// An admission is remembered for at most two seconds. Without an answer, nobody is admitted.
    static let loginScript = #"""
        local cookie, admitted, since = "\#(RouteSignIn.cookie)", {}, 0

        local function ask(question)
          local socket = core.tcp()
          socket:settimeout(10)
          if not socket:connect("unix@/login") then return end
          socket:send(question)
          local answer = socket:receive("*a")
          socket:close()
          return answer
        end

        core.register_action("login", {"http-req"}, function(txn)
          txn:unset_var("txn.user")
          local session, port = txn.sf:req_cook(cookie), txn.f:src_port()
          if not port or #session > 512 or not session:find("^[%w_.-]+$") then return end
          local question = "GET / HTTP/1.0\r\nhost: " .. txn:get_var("txn.host")
            .. "\r\n\#(LoginExchange.connectionHeader): " .. txn.sf:src() .. ":" .. port
            .. "\r\n\#(LoginExchange.poolHeader): " .. txn:get_var("txn.pool")
            .. "\r\ncookie: " .. cookie .. "=" .. session .. "\r\n\r\n"
          local now = core.now().sec
          if math.abs(now - since) >= 2 then admitted, since = {}, now end
          local recent = admitted
          if not recent[question] then
            recent[question] = (ask(question) or ""):match("^HTTP/1.. 200 .-\n\#(luaPattern(LoginExchange.userHeader)): ([%w-]+)\r")
          end
          if recent[question] then txn:set_var("txn.user", recent[question]) end
        end)

        core.register_action("hide", {"http-req"}, function(txn)
          local headers, kept = txn.http:req_get_headers()["cookie"], {}
          for index = 0, #headers do
            for pair in headers[index]:gmatch("[^;%s][^;]*") do
              if not pair:find(cookie, 1, true) then kept[#kept + 1] = pair end
            end
          end
          txn.http:req_del_header("cookie")
          if #kept > 0 then txn.http:req_add_header("cookie", table.concat(kept, "; ")) end
        end)

        """#

    private static func luaPattern(_ name: String) -> String { name.replacing("-", with: "%-") }
}
