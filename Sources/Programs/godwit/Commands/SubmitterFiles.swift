import ForeignJobs
import Glibc
import LinuxSystem

extension Submitter.Files {
    /// Those of this machine.
    static var local: Self {
        var files = Self()
        files.names = { (try? FileSystem.list($0)) ?? [] }
        files.isFolder = { File.exists($0 + "/") }
        files.link = { path in
            guard let text = FileSystem.linkTarget(path), let resolved = unsafe realpath(path, nil) else { return nil }
            defer { unsafe free(resolved) }
            return (text, unsafe String(cString: resolved))
        }
        files.stamp = { path in
            var status = stat()
            return unsafe stat(path, &status) == 0 ? "\(status.st_mtim.tv_sec).\(status.st_size)" : nil
        }
        return files
    }
}
