import Containers
import JobModel
import LinuxSystem

@testable import Jobs

extension SimulatedContainerHost {
    var abilities: HostAbilities {
        var abilities = HostAbilities()
        abilities.checkpoints = self
        abilities.migration = self
        abilities.network = self
        abilities.progress = self
        abilities.memoryGrowth = self
        return abilities
    }
}

/// Every file reads `3/4`, except that `/hung` first blocks until `hungMount` is signalled.
extension SimulatedContainerHost: ProgressHost {
    static let hungMount = Result { try ThreadEvent() }

    func newestOutput(of key: ContainerKey, after position: inout LogPosition) -> [LogLine] { [] }

    func tail(of path: String, in key: ContainerKey, limit: Int) throws -> [UInt8]? {
        if path == "/hung" { _ = try Self.hungMount.get().wait(within: .seconds(600)) }
        return Array("3/4".utf8)
    }
}

extension SimulatedContainerHost: MemoryGrowthHost {
    func excessiveMemoryUse(of key: ContainerKey) -> ByteCount? { nil }
    func setMemoryHoldExpires(_ expires: Bool, of key: ContainerKey) {}
    func renewMemoryHold(of key: ContainerKey) {}
}
