import ClusterModel
internal import Glibc
import LinuxSystem
import Overlay

/// Configures wireguard-go through its Unix socket; a message is `KEY=VALUE` lines and an empty line.
struct WireGuardSocket: WireGuardControl {
    let name: String

    var path: String { "/var/run/wireguard/\(name).sock" }

    func read() throws(SystemError) -> (port: UInt16, peers: [WireGuardPeer]) {
        var port = UInt16(0)
        var peers = [WireGuardPeer]()
        for line in try exchangeLines(["get=1"]) {
            let value = String(line.drop { $0 != "=" }.dropFirst())
            switch line.prefix(while: { $0 != "=" }) {
            case "listen_port": port = UInt16(value) ?? 0
            case "public_key":
                let digits = value.compactMap(\.hexDigitValue)
                let key = (0..<digits.count / 2).map { UInt8(digits[2 * $0] << 4 | digits[2 * $0 + 1]) }
                peers.append(WireGuardPeer(key: key, allowedIPs: []))
            case "allowed_ip" where !peers.isEmpty:
                if let prefix = IPPrefix(value) { peers[peers.count - 1].allowedIPs.append(prefix) }
            case "last_handshake_time_sec" where !peers.isEmpty && value != "0":
                peers[peers.count - 1].lastHandshake = Double(value).map { Timestamp(seconds: $0) }
            default: break
            }
        }
        return (port, peers)
    }

    func apply(_ changes: [WireGuardChange]) throws(SystemError) {
        func hex(_ key: [UInt8]) -> String { key.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
        var lines = ["set=1"]
        for change in changes {
            switch change {
            case .setInterface(let secret, let port):
                lines.append("private_key=\(hex(secret))")
                if port != 0 { lines.append("listen_port=\(port)") }
            case .add(let peer):
                lines.append("public_key=\(hex(peer.key))")
                if let endpoint = peer.endpoint { lines.append("endpoint=\(endpoint)") }
                lines += peer.allowedIPs.map { "allowed_ip=\($0)" }
            case .remove(let key): lines += ["public_key=\(hex(key))", "remove=true"]
            }
        }
        _ = try exchangeLines(lines)
    }

    private func exchangeLines(_ lines: [String]) throws(SystemError) -> [Substring] {
        let socket = try Socket(AF_UNIX, SOCK_STREAM)
        let timeout = 2.nativeBytes + 0.nativeBytes  // A `timeval` of two seconds.
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] { socket.set(SOL_SOCKET, option, timeout) }
        let query = Array((lines.joined(separator: "\n") + "\n\n").utf8)
        guard socket.connect(to: UInt16(AF_UNIX).nativeBytes + path.utf8), socket.send(query, to: [], flags: 0) else {
            throw .last("reach wireguard-go at", path)
        }
        var response: [UInt8] = []
        while !response.suffix(2).elementsEqual("\n\n".utf8) {
            let chunk = (try? socket.descriptor.read(upTo: 65_536)) ?? []
            guard !chunk.isEmpty, response.count < 64 << 20 else {
                throw SystemError("read from wireguard-go at", path, code: EIO)
            }
            response += chunk
        }
        let responseLines = String(decoding: response, as: UTF8.self).split(separator: "\n")
        let code = responseLines.last.flatMap { Int32($0.drop { !$0.isNumber }) } ?? EPROTO
        guard code == 0 else { throw SystemError("configure", name, code: code) }
        return responseLines
    }
}
