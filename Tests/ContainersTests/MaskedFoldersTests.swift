import LinuxSystem
import ResourceSamples
import Testing

@testable import Containers

@Suite(.timeLimit(.minutes(5)))
struct MaskedFoldersTests {
    @Test func `Only masks are omitted from a dump, and restored masks always are`() throws {
        let text = """
            2 1 0:2 / /proc/acpi ro - tmpfs tmpfs ro
            3 1 8:1 /state/a-2/godwit-mask-scsi /proc/scsi ro - ext4 /dev/sda rw
            4 1 0:4 / /proc/asound rw - tmpfs tmpfs rw
            5 1 8:1 /given /sys/firmware ro - ext4 /dev/sda rw
            6 5 0:6 / /sys/firmware ro - tmpfs tmpfs ro
            7 1 0:7 / /data ro - tmpfs tmpfs ro

            """
        let bytes = Array(text.utf8)
        let mounts = try MountEntry.parse(bytes.span)
        let restored = "external mnt[/proc/scsi]:godwit-mask-scsi\n"
        #expect(
            MaskedFolders.dumpOptions(mounts: mounts)
                == "external mnt[/proc/acpi]:godwit-mask-acpi\n" + restored
        )
    }

    @Test func `Masks that share one tmpfs stay in the dump`() throws {
        let text = """
            2 1 0:2 / /proc/acpi ro - tmpfs tmpfs ro
            3 1 0:2 / /sys/firmware ro - tmpfs tmpfs ro
            4 1 0:4 / /proc/scsi ro - tmpfs tmpfs ro

            """
        let bytes = Array(text.utf8)
        let options = MaskedFolders.dumpOptions(mounts: try MountEntry.parse(bytes.span))
        #expect(options == "external mnt[/proc/scsi]:godwit-mask-scsi\n")
    }

    @Test func `A masked folder stays empty and read-only through dumps`() async throws {
        try await TestNode.run { node in
            var running = try await node.runtime.start(node.request("a-1", ["/probe", "masked"]))
            for number in 0..<2 {
                #expect(try await node.line(of: running.id) { _ in true } == "read-only")
                let options = CheckpointOptions(folder: try node.memoryFolder(), postDumpAction: .kill)
                _ = try await node.runtime.checkpoint(running.id, options)
                try await node.runtime.remove(running.id)
                let id = ContainerID(rawValue: "a-\(number + 2)")
                running = try await node.runtime.restore(
                    RestoreRequest(id: id, image: node.image, folder: options.folder)
                )
                #expect(try FileSystem.list("/proc/\(running.process.pid)/root/sys/firmware").isEmpty)
            }
            #expect(try await node.line(of: running.id) { _ in true } == "read-only")
        }
    }
}
