internal import Glibc
internal import ResourceSamples

extension CgroupSlice {
    /// Sets up a slice in the cgroup v2 subtree that is delegated to the current user; nil if there is none.
    ///
    /// The slice is at the top of that subtree, so it survives when the agent's unit stops.
    package static func ofUser(named parent: String) -> CgroupSlice? {
        guard let hierarchy = try? CgroupHierarchy.detect(), hierarchy.mode == .v2,
            let mountPoint = hierarchy.unifiedMountPoint, let bytes = try? FileSystem.read("/proc/self/cgroup"),
            let ownPath = (try? CgroupMembership.parse(bytes.span))?.first(where: \.isUnified)?.path
        else { return nil }
        // Moving a process needs write access to the common ancestor, so find the highest writable cgroup.
        var delegatedRoot: String? = nil
        var level: String = ownPath
        while level.count > 1 {
            if unsafe access("\(mountPoint)\(level)/cgroup.procs", W_OK) == 0 { delegatedRoot = level }
            level = FileSystem.parent(of: level)
        }
        guard let delegatedRoot, let slice = try? CgroupSlice(in: hierarchy, path: delegatedRoot + parent) else {
            return nil
        }
        do {
            if delegatedRoot == ownPath { _ = try delegated(in: hierarchy) }
            try slice.setUp()
            return slice
        } catch {
            _ = unsafe rmdir(mountPoint + slice.path)
            return nil
        }
    }
}
