internal import CLinux

extension FileSystem {
    /// The names of network file systems, by `f_type` of statfs(2).
    static let networkTypes: [UInt32: String] = [
        0x6969: "NFS", 0x0BD0_0BD0: "Lustre", 0x4750_4653: "GPFS", 0x1983_0326: "BeeGFS", 0x00C3_6400: "CephFS",
        0xFF53_4D42: "SMB", 0xFE53_4D42: "SMB", 0x5346_414F: "AFS", 0x6B41_4653: "AFS", 0xAAD7_AAEA: "PanFS",
        0x0102_1997: "9P", 0x6573_5546: "FUSE", 0x517B: "SMB",
    ]

    /// The name of the network file system that a path is on, or would be created on; nil if it is local.
    package static func networkType(at path: String) -> String? {
        var path = path
        var raw = godwit_file_system()
        while unsafe godwit_statfs(path, &raw) != 0 {
            guard path.count > 1 else { return nil }
            path = parent(of: path)
        }
        return networkTypes[UInt32(truncatingIfNeeded: raw.type)]
    }
}
