internal import LinuxSystem
internal import ResourceSamples

/// Shows CRIU where the node has its cgroups mounted (`--cgroup-yard` in criu(8)).
///
/// Without it CRIU mounts and unmounts each hierarchy by itself while the container stands still. For dumps only: a
/// restore makes groups in its yard.
struct CgroupYard {
    /// Mount points, by the names under which CRIU looks for them.
    let links: [String: String]

    /// Nil unless every hierarchy is mounted, and whole: CRIU looks for groups by their paths from the root.
    init?(of memberships: [CgroupMembership], mounts: [MountEntry]) {
        // A later line of mountinfo covers an earlier one at the same place.
        let visible = Dictionary(mounts.map { ($0.mountPoint, $0.id) }) { $1 }
        let whole = mounts.filter { $0.root == "/" && visible[$0.mountPoint] == $0.id }
        var links: [String: String] = [:]
        for membership in memberships {
            let mount = whole.first { mount in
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

    /// Lays this node's yard into CRIU's working folder, and gives the option that names it.
    ///
    /// Empty where there can be none, which only costs time.
    static func option(in work: String) -> String {
        do {
            let own = try FileSystem.read("/proc/self/cgroup")
            // A mount above one hides it.
            let mounts = try Machine.mounts().filter {
                $0.fileSystem.hasPrefix("cgroup") && FileSystem.exists("\($0.mountPoint)/cgroup.procs")
            }
            guard let yard = CgroupYard(of: try CgroupMembership.parse(own.span), mounts: mounts) else { return "" }
            try FileSystem.createFolder("\(work)/cgroups", mode: 0o700)
            for (name, mountPoint) in yard.links { try FileSystem.link("\(work)/cgroups/\(name)", to: mountPoint) }
            return "cgroup-yard cgroups\n"
        } catch {
            return ""
        }
    }
}
