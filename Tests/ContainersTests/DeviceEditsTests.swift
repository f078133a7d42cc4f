import Glibc
import LinuxSystem
import Testing

@testable import Containers

/// The specification edits for GPUs, with ordinary kernel devices in place of the drivers' files.
@Suite struct DeviceEditsTests {
    private func withNode(_ body: (_ folder: String) throws -> Void) throws {
        let folder = "/tmp/godwit-test-devices-\(getpid())-\(UInt32.random(in: 0..<UInt32.max))"
        try FileSystem.createFolder("\(folder)/dev/dri")
        try FileSystem.createFolder("\(folder)/cdi")
        defer { try? FileSystem.removeAll(folder) }
        // As udev makes them, with the group that may compute.
        for (minor, name) in ["dri/card1", "dri/renderD129", "kfd", "nvidia0", "nvidiactl"].enumerated() {
            guard unsafe mknod("\(folder)/dev/\(name)", S_IFCHR | 0o600, dev_t(0x100 + minor)) == 0 else {
                throw Missing("Device files can only be made as root: run the tests with sudo.")
            }
            unsafe chown("\(folder)/dev/\(name)", 0, name.hasPrefix("nvidia") ? 0 : 104)
            unsafe chmod("\(folder)/dev/\(name)", name.hasPrefix("nvidia") ? 0o666 : 0o660)
        }
        try body(folder)
    }

    private func edits(_ device: ContainerDevice, _ folder: String) throws -> DeviceEdits {
        try DeviceEdits([device], folders: ["\(folder)/cdi"], deviceFolder: "\(folder)/dev")
    }

    private let amd = ContainerDevice(number: 0, name: "0", files: ["/dev/dri/card1", "/dev/dri/renderD129"])
    private let nvidia = ContainerDevice(number: 0, name: "0", files: ["/dev/nvidia0"])

    @Test func `An AMD device comes with its render node, the compute driver and their group`() throws {
        try withNode { folder in
            let edits = try edits(amd, folder)
            #expect(edits.nodes.map(\.path) == ["/dev/dri/card1", "/dev/dri/renderD129", "/dev/kfd"])
            #expect(edits.nodes.map(\.major) == [1, 1, 1] && edits.nodes.map(\.minor) == [0, 1, 2])
            #expect(edits.groups == [104])
            #expect(try self.edits(nvidia, folder).groups.isEmpty)
        }
    }

    @Test func `Named devices are found in all files of their kind`() throws {
        try withNode { folder in
            for name in ["kfd", "nvidia0"] {
                let text =
                    "{kind: a.org/b, devices: [{name: \(name), containerEdits: {deviceNodes: [{path: /dev/\(name)}]}}]}"
                try FileSystem.writePlain(Array(text.utf8), to: "\(folder)/cdi/\(name).yaml")
            }
            func paths(_ names: String...) throws -> [String] {
                try DeviceEdits([], named: names, folders: ["\(folder)/cdi"], deviceFolder: "\(folder)/dev").nodes.map(
                    \.path
                )
            }
            #expect(try paths("a.org/b=nvidia0") == ["/dev/nvidia0"])
            #expect(try paths("a.org/b=kfd", "a.org/b=nvidia0").count == 2)
            #expect(throws: ContainerError.self) { try paths("a.org/c=kfd") }
        }
    }

    @Test(arguments: ["nvidia.yaml", "nvidia.yml", "nvidia.json"])
    func `A CDI specification may be YAML or JSON, and applies to one vendor`(name: String) throws {
        let yaml = """
            cdiVersion: 0.7.0
            kind: nvidia.com/gpu
            devices:
            - name: "0"
              containerEdits:
                deviceNodes:
                - path: /dev/nvidia0
            containerEdits:
              env:
              - NVIDIA_VISIBLE_DEVICES=void
              additionalGids: [44]
              mounts:
              - hostPath: /usr/lib/libcuda.so.1
                containerPath: /usr/lib/libcuda.so.1
                options: [ro, bind]
              hooks:
              - hookName: createContainer
                path: /usr/bin/nvidia-cdi-hook
                args: [nvidia-cdi-hook, update-ldcache]
            """
        let json = """
            {"cdiVersion": "0.7.0", "kind": "nvidia.com/gpu",
             "devices": [{"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}],
             "containerEdits": {"env": ["NVIDIA_VISIBLE_DEVICES=void"], "additionalGids": [44],
              "mounts": [{"hostPath": "/usr/lib/libcuda.so.1", "containerPath": "/usr/lib/libcuda.so.1"}],
              "hooks": [{"hookName": "createContainer", "path": "/usr/bin/nvidia-cdi-hook"}]}}
            """
        try withNode { folder in
            try FileSystem.writeAtomically(name.hasSuffix("json") ? json : yaml, to: "\(folder)/cdi/\(name)")
            let edits = try edits(nvidia, folder)
            #expect(edits.nodes.map(\.path) == ["/dev/nvidia0"] && edits.groups == [44])
            #expect(edits.environment == ["NVIDIA_VISIBLE_DEVICES=void"])
            #expect(edits.mounts.map(\.source) == ["/usr/lib/libcuda.so.1"])
            #expect(edits.hooks == .init())
            // It says nothing of AMD's devices, which are found without one.
            #expect(try self.edits(amd, folder).nodes.count == 3)
            let absent = #expect(throws: ContainerError.self) {
                try self.edits(ContainerDevice(number: 0, name: "7", files: ["/dev/nvidia7"]), folder)
            }
            #expect(absent?.reason.contains("nvidia.com/gpu=7") == true)
        }
    }

    @Test func `A GPU is found by its files where the specification numbers it differently`() throws {
        let text = """
            kind: amd.com/gpu
            devices:
            - {name: "0", containerEdits: {deviceNodes: [{path: /dev/dri/renderD128}]}}
            - {name: "8", containerEdits: {deviceNodes: [{path: /dev/dri/renderD129}]}}
            """
        try withNode { folder in
            try FileSystem.writeAtomically(text, to: "\(folder)/cdi/amd.yaml")
            let paths = try edits(amd, folder).nodes.map(\.path)
            #expect(paths == ["/dev/dri/renderD129"])
        }
    }

    @Test func `A device whose files are not known is refused`() throws {
        try withNode { folder in
            let unknown = ContainerDevice(number: 0, name: "0", files: [])
            let error = #expect(throws: ContainerError.self) { try edits(unknown, folder) }
            #expect(error?.code == .deviceMissing && error?.remedy.contains("nvidia-ctk cdi generate") == true)
            let gone = ContainerDevice(number: 0, name: "0", files: ["/dev/dri/card9"])
            #expect(throws: ContainerError.self) { try edits(gone, folder) }
        }
    }
}
