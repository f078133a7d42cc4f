import Foundation
import JobModel
import Synchronization
import Testing

@testable import ClusterState

/// Follows the views of all workers through a random run, with batched changes, slow readers and new leaders.
@Suite(.serialized)
struct RandomViewTests {
    private struct Followers: Sendable {
        var chance: SeededGenerator
        var dispatcher = ViewDispatcher()
        var views: [NodeID: ClusterState] = [:]
        var connected: Set<NodeID> = []
        var woken: Set<NodeID> = []
        /// The jobs that have ever involved each node.
        var ownJobs: [NodeID: Set<JobID>] = [:]

        static func encode(_ part: inout ViewPart) throws {
            let encoder = JSONEncoder()
            encoder.outputFormatting = .sortedKeys
            part.bytes = Array(try encoder.encode(part))
            part.digest = UInt64(truncatingIfNeeded: part.bytes.hashValue)
        }

        static func stored<Value: Codable>(_ value: Value) throws -> Value {
            try JSONDecoder().decode(Value.self, from: JSONEncoder().encode(value))
        }

        mutating func oneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &chance) == 0 }

        /// Returns the rule that a view breaks, if any.
        mutating func follow(_ state: ClusterState) throws -> String? {
            guard oneIn(3) else { return nil }
            if oneIn(60) {
                dispatcher = ViewDispatcher()
                connected = []
            }
            for job in state.jobs {
                for node in job.viewHolders { ownJobs[node, default: []].insert(job.id) }
            }
            let workers = state.members.filter { $0.state != .left }.map(\.node)
            let replicas = Array(state.members.filter(\.state.isLive).map(\.node).prefix(2))
            woken.formUnion(dispatcher.advance(to: state, replicas: replicas))
            connected.formIntersection(workers)
            for node in workers where oneIn(2) {
                try update(node)
                if oneIn(5), let rule = try violation(of: node, replicas: replicas) { return "\(node): \(rule)" }
            }
            return nil
        }

        private mutating func update(_ node: NodeID) throws {
            var view = views[node] ?? ClusterState()
            if connected.insert(node).inserted || oneIn(80) {
                view = try Self.stored(view)
                dispatcher.subscribe(node, keeping: view.jobsToKeep(on: node))
                woken.insert(node)
            }
            guard woken.remove(node) != nil else { return }
            var changes = try dispatcher.takeChanges(for: node, encode: Self.encode)
            changes.resume(from: Set(view.viewDigests))
            _ = view.applyViewChanges(try Self.stored(changes))
            views[node] = view
        }

        private mutating func violation(of node: NodeID, replicas: [NodeID]) throws -> String? {
            let state = dispatcher.state
            let view = views[node] ?? ClusterState()
            let kept = view.jobsToKeep(on: node)
            var other = ViewDispatcher()
            _ = other.advance(to: state, replicas: replicas)
            other.subscribe(node, keeping: kept)
            var fresh = ClusterState()
            _ = fresh.applyViewChanges(try other.takeChanges(for: node, encode: Self.encode))
            // A topic stops being a part when it changes.
            for topic in fresh.networkView.topics.keys {
                let key = TopicSection.key(topic.rawValue)
                if view.viewParts?[key] == nil { fresh.viewParts?[key] = nil }
            }
            guard view == fresh else {
                let keys = view.viewParts?.keys(differingFrom: fresh.viewParts ?? SortedMap(), isSame: ==) ?? []
                return "a view equals a fresh one; parts \(keys), same network \(view.networkView == fresh.networkView)"
            }
            guard Set(kept).isSubset(of: ownJobs[node] ?? []) else { return "a view has no foreign work" }
            func root(of id: JobID) -> JobID { state.job(id)?.parent.map(root) ?? id }
            let families = Set(kept.map(root))
            if let foreign = view.jobs.first(where: { !families.contains(root(of: $0.id)) }) {
                return "a view has no foreign job: \(foreign.summary)"
            }
            for job in state.activeJobs(on: node) where job.role.runsOnNode {
                guard view.job(job.id) == job else { return "a view has its node's jobs: \(job.summary)" }
            }
            return nil
        }
    }

    @Test(arguments: Seeds.range(count: 1))
    func `An updated view equals a fresh one, and holds no foreign job`(seed: UInt64) throws {
        let followers = Mutex(Followers(chance: SeededGenerator(seed: seed)))
        let invariant = Invariant { step in
            do { return try followers.withLock { try $0.follow(step.state) } } catch { return "\(error)" }
        }
        try RandomCluster(seed: seed, invariants: [invariant]).run()
        var end = followers.withLock { $0 }
        for node in end.connected { end.dispatcher.unsubscribe(node) }
        #expect(end.dispatcher.graph.partCount == 0)
    }
}
