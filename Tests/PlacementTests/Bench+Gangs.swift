import JobModel
import ClusterState
import Placement
import Testing

extension Bench {
    /// Submits a gang whose members each fill a node.
    mutating func gang(
        _ number: Int,
        of count: Int,
        at seconds: Double = 0,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        job(number, at: seconds) {
            $0.gang = GangSettings(count: count)
            $0.resources.cpus = 4
            change(&$0)
        }
    }

    func members(of number: Int) -> [JobRecord] { state.members(of: Self.id(number)) }

    /// The numbers of the nodes that the members are assigned to.
    func nodes(ofGang number: Int) -> [Int] {
        members(of: number).compactMap { $0.assignedNode?.rawValue.last?.wholeNumberValue }
    }

    mutating func makeReady(_ member: JobRecord, at seconds: Double = 2) {
        guard let node = member.assignedNode else { return }
        apply(.job(.begin(job: member.id, node: node, time: Self.at(seconds), network: state.node(node)?.network)))
        let incarnation = state.job(member.id)?.incarnation ?? member.incarnation
        apply(.gang(.memberReady(job: member.id, incarnation: incarnation, listener: nil, time: Self.at(seconds))))
    }

    mutating func runGang(_ number: Int, at seconds: Double = 2) {
        plan(at: seconds)
        for member in members(of: number) { makeReady(member, at: seconds) }
        for member in members(of: number) {
            apply(.job(.started(job: member.id, incarnation: member.incarnation, time: Self.at(seconds))))
        }
    }

    /// Ends the container of a member of job 1; by default as a stop does.
    @discardableResult
    mutating func endMember(
        _ number: Int,
        _ exit: ContainerExit = .signalled(number: 15, isOutOfMemory: false),
        at seconds: Double
    ) -> Acceptance? {
        let member = members(of: 1)[number]
        return apply(
            .job(
                .exited(
                    job: member.id,
                    incarnation: member.incarnation,
                    exit: exit,
                    consumed: .seconds(1),
                    time: Self.at(seconds)
                )
            )
        )
    }
}
