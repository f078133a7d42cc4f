internal import Glibc
internal import ResourceSamples

extension CgroupSlice {
    /// Sets up a slice in the part of cgroup v2 that is delegated to this process's user; nil if there is none.
    ///
    /// It is at the top of that part, so it stays when the agent's own unit is stopped.
    package static func ofUser(named parent: String) -> CgroupSlice? {
        guard let hierarchy = try? CgroupHierarchy.detect(), hierarchy.mode == .v2,
            let mountPoint = hierarchy.unifiedMountPoint, let bytes = try? FileSystem.read("/proc/self/cgroup"),
            let own = (try? CgroupMembership.parse(bytes.span))?.first(where: \.isUnified)?.path
        else { return nil }
        // A process can move another only within a part whose top it may write.
        var (top, level): (String?, String) = (nil, own)
        while level.count > 1 {
            if unsafe access("\(mountPoint)\(level)/cgroup.procs", W_OK) == 0 { top = level }
            level = FileSystem.parent(of: level)
        }
        guard let top, let slice = try? CgroupSlice(in: hierarchy, path: top + parent) else { return nil }
        do {
            if top == own { _ = try delegated(in: hierarchy) }
            try slice.setUp()
            return slice
        } catch {
            _ = unsafe rmdir(mountPoint + slice.path)
            return nil
        }
    }
}
