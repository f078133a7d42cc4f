// godwit-shim FOLDER: the parent of one container, which outlives the agent that started it.
//
// There is one of these per container, so start-up time and memory count: it has threads only for a lease and
// limits, and on x86-64 it is Embedded Swift, which has no run-time library, no `any` and no reflection.

internal import CLinux
internal import CPOSIX

// Embedded Swift has no `CommandLine`.
let arguments = (readFile("/proc/self/cmdline", limit: 1 << 16) ?? []).split(separator: 0).dropFirst()
guard arguments.count == 1, let argument = arguments.first, argument.first != UInt8(ascii: "-") else {
    let usage = """
        Usage: godwit-shim FOLDER

        Starts the container that FOLDER/shim.spec describes, keeps its output in
        FOLDER/logs, and writes how it ended to FOLDER/exit. The agent starts it;
        there is no reason to start it by hand.

        """
    let asked = arguments.first.map { "--help" ~= $0 || "-h" ~= $0 } ?? false
    writeAll(Array(usage.utf8), to: asked ? 1 : 2)
    exit(asked ? 0 : 2)
}

let folder = String(decoding: argument, as: UTF8.self)
guard unsafe chdir(folder) == 0 else { fail("cannot enter \(folder): error \(errno)") }
guard let text = readFile("shim.spec", limit: 1 << 20), let spec = ShimSpecification(parsing: text) else {
    fail("\(folder)/shim.spec cannot be read or is damaged")
}
// runc makes the mount points that an image lacks under this umask, and the container's users must be able to enter
// them. The container's folder is closed to all but root, so nothing of the shim's own is opened by it.
umask(0o022)
do {
    var shim = Shim(spec)
    shim.run()
}
