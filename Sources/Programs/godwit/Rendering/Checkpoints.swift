import Reports
import ControlMessages

// Checkpoints as `godwit checkpoint` shows them.
extension Presentation {
    /// Checkpoints of several jobs, one in each line.
    func checkpointList(_ checkpoints: [WireJobCheckpoint]) -> [String] {
        guard !checkpoints.isEmpty else { return ["There are no checkpoints."] }
        var table = Table(columns: [
            .init(title: "JOB", minimumWidth: 8),
            .init(title: "GENERATION", isRightAligned: true),
            .init(title: "AGE", isRightAligned: true),
            .init(title: "STATE"),
            .init(title: "CPU TIME", isRightAligned: true, dropOrder: 1),
            .init(title: "FROZEN", isRightAligned: true, dropOrder: 0),
            .init(title: "IMAGES", isRightAligned: true, dropOrder: 2),
            .init(title: "STORED", isRightAligned: true),
            .init(title: "NODES", minimumWidth: 6),
        ])
        table.rows = checkpoints.map { item in
            let checkpoint = item.checkpoint
            return [
                .init(item.jobName),
                .init(String(checkpoint.generation)),
                .init(durationText(max(0, (now - checkpoint.takenUnixSeconds).rounded()))),
                .init(checkpoint.state, checkpoint.state == "damaged" ? .bad : .plain),
                .init(durationText(checkpoint.cpuSeconds)),
                .init(durationText(checkpoint.frozenSeconds)),
                .init(bytes(checkpoint.rawBytes)),
                .init(bytes(checkpoint.storedBytes)),
                .init(checkpoint.holders.isEmpty ? checkpoint.node : checkpoint.holders.joined(separator: ",")),
            ]
        }
        return table.lines(self)
    }

    /// Renders all details of one checkpoint.
    func checkpointDetails(_ reply: WireCheckpointShowReply) -> [String] {
        let job = reply.checkpoint
        let checkpoint = reply.checkpoint.checkpoint
        let isDamaged = checkpoint.state == "damaged"
        var fields = FieldList()
        fields.add("state", checkpoint.state, isDamaged ? .bad : .good)
        fields.add("damage", reply.damage, .bad)
        fields.add("purpose", reply.purpose)
        fields.add("taken", timeText(checkpoint.takenUnixSeconds))
        fields.add("source", "incarnation \(reply.incarnation) on \(checkpoint.node), the job is \(job.jobState)")
        fields.add(
            "CPU time",
            durationText(checkpoint.cpuSeconds)
                + (reply.completedIterations > 0 ? " after \(count(reply.completedIterations, "iteration"))" : "")
        )
        fields.add(
            "frozen",
            "\(durationText(checkpoint.frozenSeconds)), \(durationText(checkpoint.totalSeconds)) in all"
        )
        let share =
            checkpoint.rawBytes > 0
            ? " (\(percent(Double(checkpoint.storedBytes) / Double(checkpoint.rawBytes))))" : ""
        fields.add("images", "\(bytes(checkpoint.rawBytes)), stored as \(bytes(checkpoint.storedBytes))\(share)")
        let holders = checkpoint.holders.isEmpty ? [checkpoint.node] : checkpoint.holders
        fields.add("held by", holders.joined(separator: ", "))
        fields.add("to be copied to", reply.wanted.joined(separator: ", "))
        fields.add("declined by", reply.declined.joined(separator: ", "), .warning)
        if reply.replicas > 0 {
            fields.add(
                "copies",
                "\(holders.count) of \(reply.replicas + 1), "
                    + (reply.isSafe ? "survives the loss of a node" : "would not survive the loss of a node yet"),
                reply.isSafe ? .plain : .warning
            )
        }
        fields.add("encrypted", reply.sealKey > 0 ? "under checkpoint key \(reply.sealKey)" : "no")
        fields.add("index", reply.indexSha256.isEmpty ? "" : "SHA-256 \(reply.indexSha256)")
        fields.add("also restorable", reply.otherGenerations.map { "\($0)" }.joined(separator: ", "))
        return [
            paint("checkpoint \(checkpoint.generation) of \(printable(job.jobName))", .strong)
                + " (\(printable(job.jobID)))"
        ]
            + fields.lines(self)
    }

    /// The verification progress or result of each node that holds the checkpoint.
    func checkTable(_ reply: WireCheckpointVerifyReply) -> [String] {
        var table = Table(columns: [
            .init(title: "NODE", minimumWidth: 6),
            .init(title: "STATE"),
            .init(title: "CHECKED", isRightAligned: true),
            .init(title: "DAMAGED", isRightAligned: true, isOptional: true),
            .init(title: "ACTION", minimumWidth: 12, isOptional: true),
        ])
        table.rows = reply.holders.map { holder in
            let tone: Tone =
                switch holder.state {
                case "good": .good
                case "reading": .notice
                default: .bad
                }
            let share =
                holder.totalBytes > 0 ? " (\(percent(Double(holder.checkedBytes) / Double(holder.totalBytes))))" : ""
            let action =
                holder.isReplaced
                ? "replaced by a good copy"
                : holder.state == "damaged" ? "no good copy is left to replace it" : holder.problem
            return [
                .init(holder.node),
                .init(holder.state, tone),
                .init("\(bytes(holder.checkedBytes))\(share)"),
                .init(holder.damagedCount > 0 ? count(holder.damagedCount, "region") : ""),
                .init(action),
            ]
        }
        return table.lines(self)
    }

    /// One line for each damaged region in the reply.
    func damageLines(_ reply: WireCheckpointVerifyReply) -> [String] {
        reply.holders.flatMap { holder -> [String] in
            guard holder.state == "damaged" else { return [] }
            if holder.damaged.isEmpty { return ["\(printable(holder.node)): \(oneLine(holder.problem))"] }
            let regionLines = holder.damaged.map { region in
                "\(printable(holder.node)): region \(region.region) of \(printable(region.file)), "
                    + "\(bytes(region.length)) from byte \(region.offset) on, does not match its checksum"
            }
            let omittedCount = holder.damagedCount - min(holder.damagedCount, UInt64(regionLines.count))
            return omittedCount > 0
                ? regionLines + ["\(printable(holder.node)): and \(count(omittedCount, "more region"))"] : regionLines
        }
    }
}
