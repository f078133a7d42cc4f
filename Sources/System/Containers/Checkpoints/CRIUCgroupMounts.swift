internal import LinuxSystem
internal import ResourceSamples

/// Tells CRIU where the node's cgroup hierarchies are mounted (`--cgroup-yard` in criu(8)).
///
/// Otherwise CRIU mounts and unmounts each hierarchy while the container is frozen. Only dumps use this, because a
/// restore would create cgroups in these mounts.
struct CRIUCgroupMounts {
    /// Mount points, by the names under which CRIU looks for them.
    let links: [String: String]

    /// Fails unless the root of every hierarchy is mounted, because CRIU looks up cgroups by absolute path.
    init?(of memberships: [CgroupMembership], mounts: [MountEntry]) {
        // If two mounts have the same mount point, the later line of mountinfo hides the earlier one.
        let visible = Dictionary(mounts.map { ($0.mountPoint, $0.id) }) { $1 }
        let rootMounts = mounts.filter { $0.root == "/" && visible[$0.mountPoint] == $0.id }
        var links: [String: String] = [:]
        for membership in memberships {
            let mount = rootMounts.first { mount in
                membership.isUnified
                    ? mount.fileSystem == "cgroup2"
                    : mount.fileSystem == "cgroup" && membership.controllers.allSatisfy(mount.superOptions.contains)
            }
            guard let mount else { return nil }
            let name = membership.controllers.joined(separator: ",").trimmingPrefix("name=")
            links[membership.isUnified ? "unified" : String(name)] = mount.mountPoint
        }
        self.links = links
    }

    /// Links the mount points into CRIU's work folder, and returns the option that names them.
    ///
    /// On failure it returns an empty string, which only makes the dump slower.
    static func option(in work: String) -> String {
        do {
            let own = try FileSystem.read("/proc/self/cgroup")
            // Skip hierarchies that another mount hides.
            let mounts = try Machine.mounts().filter {
                $0.fileSystem.hasPrefix("cgroup") && FileSystem.exists("\($0.mountPoint)/cgroup.procs")
            }
            guard let found = CRIUCgroupMounts(of: try CgroupMembership.parse(own.span), mounts: mounts) else {
                return ""
            }
            try FileSystem.createFolder("\(work)/cgroups", mode: 0o700)
            for (name, mountPoint) in found.links { try FileSystem.link("\(work)/cgroups/\(name)", to: mountPoint) }
            return "cgroup-yard cgroups\n"
        } catch {
            return ""
        }
    }
}
