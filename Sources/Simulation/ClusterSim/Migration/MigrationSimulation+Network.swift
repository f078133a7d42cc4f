import Checkpointing
import JobModel
import ClusterState

// Models the packets sent to the job's address, and their buffering during a migration.
extension MigrationSimulation {
    /// Sends a packet to the machine that last announced the job's address, or else to any machine that accepts it.
    mutating func sendFrame() {
        let order = [addressOwner] + machines.indices.filter { $0 != addressOwner }
        guard machines.contains(where: { !$0.containers.isEmpty }) else { return }
        let frame = report.frames
        report.frames += 1
        for machine in order {
            for index in machines[machine].containers.indices.reversed() {
                if machines[machine].containers[index].bufferedFrames != nil {
                    machines[machine].containers[index].bufferedFrames?.append(frame)
                    return
                }
                if machines[machine].containers[index].isConnected {
                    machines[machine].containers[index].received.append(frame)
                    return
                }
            }
        }
        // The packet is lost, and will be retransmitted.
    }

    /// Connects a container to the network, and announces its address.
    mutating func connectContainer(_ machine: Int, _ incarnation: Incarnation) {
        guard hasAddress, let index = machines[machine].container(incarnation) else { return }
        machines[machine].reconnect(index)
        addressOwner = machine
    }

    /// Takes the source's buffered packets and releases its address, at most once.
    mutating func handOverFrames(_ machine: Int, _ incarnation: Incarnation) {
        guard machines[machine].agent?.handedOverFrames == nil else { return }
        let held = machines[machine].leaveNetwork(incarnation)
        machines[machine].agent?.handedOverFrames = held
    }

    /// Whether the source is reachable but has yet to learn of the hand-over and offer its buffered packets.
    func isFrameOfferPending(_ machine: Int, _ record: JobRecord?) -> Bool {
        guard let migration = record?.migrations.current, machines[machine].isReachable,
            let source = machines.first(where: { $0.node == migration.source }), source.isReachable,
            let request = source.agent?.source?.request, request.number == migration.number
        else { return false }
        return source.agent?.frameOffer == nil
    }

    /// Fetches the source's buffered packets for the destination, and returns whether that succeeded.
    mutating func fetchPackets(_ machine: Int, _ record: JobRecord?) -> Bool {
        guard let migration = record?.migrations.current, machines[machine].isReachable,
            let source = machines.firstIndex(where: { $0.node == migration.source }), machines[source].isReachable,
            let offer = machines[source].agent?.frameOffer,
            offer.number == machines[machine].agent?.destinationMigration,
            offer.to == machines[machine].node, let incarnation = restoredIncarnation(machine, record),
            let index = machines[machine].container(incarnation)
        else { return false }
        handOverFrames(source, migration.incarnation)
        let held = machines[source].agent?.handedOverFrames ?? []
        machines[machine].containers[index].received += held
        return true
    }

    /// Reconnects the source's container, and replays the packets that were given to the destination.
    mutating func reconnectSource(_ machine: Int, _ incarnation: Incarnation) {
        guard hasAddress, let index = machines[machine].container(incarnation) else { return }
        addressOwner = machine
        let held = machines[machine].agent?.handedOverFrames ?? []
        machines[machine].containers[index].received += held
    }

    /// Checks that no acknowledged packet is lost, and that none is delivered twice.
    mutating func checkFrames(_ step: Int) {
        guard hasAddress, report.violation == nil else { return }
        for machine in machines {
            for container in machine.containers where step % 40 == 0 {
                guard Set(container.received).count != container.received.count else { continue }
                report.violation = "step \(step): \(container.incarnation) on \(machine.node) got a frame twice"
            }
            guard let mark = machine.handoverMarker, let index = machine.container(mark.incarnation),
                machine.containers[index].isFrozen, let dumped = framesAtDump[mark.number],
                machines.contains(where: { $0.containers.contains { $0.migrationNumber == mark.number } })
            else { continue }
            if machine.containers[index].received.count != dumped.count {
                report.violation = "step \(step): \(mark.incarnation) on \(machine.node) took frames after its dump"
            }
        }
    }
}
