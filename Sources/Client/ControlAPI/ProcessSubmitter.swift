import Glibc
package import JobClient
import LinuxSystem
package import Reports

extension SubmitterContext {
    /// The user, folder, umask, time zone and files of this process, with the given environment.
    package static func currentProcess(environment: @escaping @Sendable (String) -> String?, names: [String]) -> Self {
        let name = environment("USER") ?? loginName() ?? "\(getuid())"
        var submitter = Self(user: "\(getuid()):\(getgid())", userName: name, files: LocalFiles())
        submitter.environment = environment
        submitter.environmentNames = names
        submitter.calendar = .local
        // umask(2) can only be read by changing it, which other threads would notice.
        let status = (try? FileSystem.readText("/proc/self/status"))?.split(whereSeparator: \.isWhitespace) ?? []
        submitter.umask = status.drop { $0 != "Umask:" }.dropFirst().first.flatMap { Int($0, radix: 8) } ?? 0o077
        var host = [CChar](repeating: 0, count: 256)
        _ = unsafe gethostname(&host, host.count - 1)
        submitter.host = String(decoding: host.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        if let folder = unsafe getcwd(nil, 0) {
            submitter.folder = unsafe String(cString: folder)
            unsafe free(folder)
        }
        return submitter
    }

    /// Looks up the login name with `getpwuid_r`, because several tasks may submit concurrently.
    private static func loginName() -> String? {
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16 << 10) { buffer in
            var entry = unsafe passwd()
            var found: UnsafeMutablePointer<passwd>?
            guard let start = buffer.baseAddress, unsafe getpwuid_r(getuid(), &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return nil }
            return unsafe String(cString: entry.pw_name)
        }
    }
}

extension LocalCalendar {
    /// The time zone that the system and `TZ` name.
    package static let local = LocalCalendar { moment in
        var (seconds, parts) = unsafe (moment, tm())
        _ = unsafe localtime_r(&seconds, &parts)
        return unsafe parts.tm_gmtoff
    }
}
