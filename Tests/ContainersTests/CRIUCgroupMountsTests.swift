import ResourceSamples
import Testing

@testable import Containers

struct CRIUCgroupMountsTests {
    /// Each mount is given as its root, mount point, file system type and superblock options.
    private func links(_ memberships: String, _ mounts: (String, String, String, String)...) throws -> [String: String]?
    {
        let lines = mounts.enumerated().map { "\($0 + 2) 1 0:\($0) \($1.0) \($1.1) rw - \($1.2) none \($1.3)\n" }
        let (own, mounted) = (Array(memberships.utf8), Array(lines.joined().utf8))
        return CRIUCgroupMounts(of: try CgroupMembership.parse(own.span), mounts: try MountEntry.parse(mounted.span))?
            .links
    }

    @Test func `Hierarchies have the names that CRIU gives them, wherever they are mounted`() throws {
        #expect(try links("0::/a\n", ("/", "/sys/fs/cgroup", "cgroup2", "rw")) == ["unified": "/sys/fs/cgroup"])
        let hybrid = try links(
            "3:cpu,cpuacct:/\n2:cpuset:/\n1:name=systemd:/a\n0::/a\n",
            ("/", "/c/set", "cgroup", "rw,cpuset"),
            ("/", "/c/time", "cgroup", "rw,cpu,cpuacct"),
            ("/", "/c/init", "cgroup", "rw,xattr,name=systemd"),
            ("/", "/c/two", "cgroup2", "rw")
        )
        #expect(hybrid == ["cpu,cpuacct": "/c/time", "cpuset": "/c/set", "systemd": "/c/init", "unified": "/c/two"])
    }

    @Test func `There are no links if a hierarchy is unmounted, partly mounted or hidden`() throws {
        #expect(try links("1:pids:/\n0::/\n", ("/", "/c", "cgroup2", "rw")) == nil)
        #expect(try links("0::/a\n", ("/a", "/c", "cgroup2", "rw")) == nil)
        #expect(try links("0::/a\n", ("/", "/c", "cgroup2", "rw"), ("/a", "/c", "cgroup2", "rw")) == nil)
    }
}
