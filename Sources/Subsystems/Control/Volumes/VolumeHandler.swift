import ClusterState
import ControlMessages
package import JobModel
import Methods
import Peers
package import Replication
package import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

extension Subsystem {
    /// Manages volumes and their storage.
    package static func volumes(replica: Replica, now: @escaping @Sendable () -> Timestamp) -> Subsystem {
        Subsystem("volumes", routes: VolumeHandler(replica: replica, now: now).routes)
    }
}

/// Answers `godwit volume`.
struct VolumeHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.volumeList, list), Route(.volumeShow, show), Route(.volumeCreate, create),
            Route(.volumeResize, resize), Route(.volumeRemove, remove), Route(.volumeRelease, release),
            Route(.volumeStorageSet, setStorage), Route(.volumeStorageRemove, removeStorage),
        ]
    }

    func list(_ request: WireVolumeListRequest, _ call: RPCCall) async throws -> WireVolumeListReply {
        if request.all { try call.require(.admin) }
        let user = try owner(request.user, call)
        let state = await replica.state
        let table = state.volumes
        var reply = await storages(call)
        reply.volumes = table.all.filter { $0.state != .trashed && (request.all || $0.id.owner == user) }
            .map { $0.wire(in: state) }
        return reply
    }

    func show(_ request: WireVolumeRequest, _ call: RPCCall) async throws -> WireVolumeReply {
        try await reply(VolumeID(request.name, of: owner(request.user, call)), call)
    }

    func create(_ request: WireVolumeChangeRequest, _ call: RPCCall) async throws -> WireVolumeReply {
        let change = try change(request, call)
        try await commit(.createVolume(change: change, storage: request.storage.isEmpty ? nil : request.storage))
        return try await reply(change.id, call)
    }

    func resize(_ request: WireVolumeChangeRequest, _ call: RPCCall) async throws -> WireVolumeReply {
        let change = try change(request, call)
        try await commit(.resizeVolume(change: change))
        return try await reply(change.id, call)
    }

    func remove(_ request: WireVolumeRequest, _ call: RPCCall) async throws -> WireVolumeReply {
        let id = VolumeID(request.name, of: try owner(request.user, call))
        var reply = try await reply(id, call)
        try await commit(.removeVolume(id: id, by: call.user, time: now()))
        let state: Volume.State = await replica.state.hasNewestFormat ? .trashed : .removing
        reply.volume.state = state.rawValue
        return reply
    }

    func release(_ request: WireVolumeRequest, _ call: RPCCall) async throws -> WireVolumeReply {
        let id = VolumeID(request.name, of: try owner(request.user, call))
        try await commit(.releaseVolume(id: id, by: call.user, time: now()))
        return try await reply(id, call)
    }

    func setStorage(_ request: WireVolumeStorageSetRequest, _ call: RPCCall) async throws -> WireVolumeListReply {
        var storage = await replica.state.volumes.storage(request.name) ?? VolumeStorage(name: request.name, path: "")
        if !request.path.isEmpty {
            storage.path = request.path.hasPrefix("/") ? absolute(request.path, from: "/") : request.path
        }
        if !request.site.isEmpty || !request.node.isEmpty || !request.labels.isEmpty {
            storage.nodes.sites = request.site.isEmpty ? [] : [SiteID(rawValue: request.site)]
            storage.nodes.nodes = request.node.isEmpty ? [] : [NodeID(rawValue: request.node)]
            storage.nodes.labels = request.labels.sorted { $0.key < $1.key }.map { Label(key: $0.key, value: $0.value) }
        }
        if request.hasUserLimitBytes { storage.userLimit = .bytes(request.userLimitBytes) }
        if request.hasHomeQuotaBytes { storage.homeQuota = .bytes(request.homeQuotaBytes) }
        if request.repoint {
            try await commit(.repointVolumeStorage(storage: storage, by: call.user, time: now()))
        } else {
            try await commit(.setVolumeStorage(storage: storage, by: call.user, time: now()))
        }
        return await storages(call)
    }

    func removeStorage(_ request: WireVolumeStorageRemoveRequest, _ call: RPCCall) async throws -> WireVolumeListReply {
        try await commit(
            .removeVolumeStorage(name: request.name, forgetsVolumes: request.force, by: call.user, time: now())
        )
        return await storages(call)
    }

    private func commit(_ command: VolumeCommand) async throws { _ = try await replica.commit(.volume(command)) }

    /// The user whom a request names, by default the caller; only an administrator may name another.
    private func owner(_ name: String, _ call: RPCCall) throws -> UserID {
        guard !name.isEmpty, name != call.user.rawValue else { return call.user }
        try call.require(.admin)
        return UserID(rawValue: name)
    }

    private func change(_ request: WireVolumeChangeRequest, _ call: RPCCall) throws -> VolumeChange {
        VolumeChange(
            VolumeID(request.name, of: try owner(request.user, call)),
            quota: .bytes(request.quotaBytes),
            by: call.user,
            isAdministrator: call.peer.right == .admin,
            time: now()
        )
    }

    // MARK: Replies

    private func reply(_ id: VolumeID, _ call: RPCCall) async throws -> WireVolumeReply {
        let state = await replica.state
        let volume = try state.volumes.existingVolume(id)
        let storage = try state.volumes.existingStorage(volume.storage)
        var reply = WireVolumeReply()
        reply.storage = storage.wire(with: state.volumes.all.filter { $0.storage == storage.name }, for: call)
        reply.volume = volume.wire(in: state)
        reply.volume.jobs = state.jobs(mounting: [id], limit: 20).map(\.specification.name)
        if call.peer.right == .admin { reply.volume.folder = volume.folder(on: storage) }
        return reply
    }

    private func storages(_ call: RPCCall) async -> WireVolumeListReply {
        let table = await replica.state.volumes
        let volumes = Dictionary(grouping: table.all, by: \.storage)
        var reply = WireVolumeListReply()
        reply.storages = table.storages.map { $0.wire(with: volumes[$0.name] ?? [], for: call) }
        return reply
    }
}

extension Volume {
    fileprivate func wire(in cluster: ClusterState) -> WireVolume {
        var wire = WireVolume()
        wire.name = id.name
        wire.user = id.owner.rawValue
        wire.storage = storage
        wire.message = cluster.lossMessage(of: self) ?? ""
        wire.state = wire.message.isEmpty ? state.rawValue : "lost"
        wire.quotaBytes = quota.rawValue
        wire.usedBytes = used.rawValue
        wire.createdUnixSeconds = created.seconds
        wire.measuredUnixSeconds = measurement?.time.seconds ?? 0
        wire.sites = sites?.map(\.rawValue) ?? []
        return wire
    }
}

extension VolumeStorage {
    fileprivate func wire(with volumes: [Volume], for call: RPCCall) -> WireVolumeStorage {
        let isAdministrator = call.peer.right == .admin
        var wire = WireVolumeStorage()
        wire.name = name
        wire.path = isAdministrator ? path : ""
        wire.labels = nodes.labels.byKey
        wire.site = nodes.sites.first?.rawValue ?? ""
        wire.node = nodes.nodes.first?.rawValue ?? ""
        wire.userLimitBytes = userLimit.rawValue
        wire.homeQuotaBytes = homeQuota.rawValue
        for volume in volumes where isAdministrator || volume.id.owner == call.user {
            wire.volumeCount += 1
            wire.quotaBytes += volume.quota.rawValue
            wire.usedBytes += volume.used.rawValue
        }
        return wire
    }
}
