import JobModel
import ClusterState
import Testing

struct ExitDiagnosisTests {
    private func sentence(_ exit: ContainerExit, memory: ByteCount? = nil) -> String {
        ExitDiagnosis(exit, specification: Bench.specification(), memoryLimit: memory).message
    }

    @Test func failOnOOMDoesNotClaimThatTheWholeJobWasKilled() {
        var job = Bench.specification()
        job.extraKeys["failOnOOM"] = ExtraKey("true", version: 11, isPrivate: false)
        let diagnosis = ExitDiagnosis(.signalled(number: 9, isOutOfMemory: true), specification: job, memoryLimit: nil)
        #expect(diagnosis.message.hasPrefix("The kernel killed a process of the job with SIGKILL"))
    }

    @Test func everyExitHasARemedy() {
        #expect(
            sentence(.exited(code: 2))
                == "'work' ended with exit code 2; its own messages say why, see `godwit job logs job`."
        )
        #expect(sentence(.exited(code: 127)).contains("was not found; check `command` and the image"))
        #expect(sentence(.exited(code: 139)).contains("ended by SIGSEGV"))
        #expect(
            sentence(.signalled(number: 9, isOutOfMemory: true), memory: .mebibytes(512))
                == "The kernel killed it with SIGKILL (OOM) because it needed more than its memory limit of 512 MiB. "
                + "Raise `resources.memory`, or make the program use less."
        )
        #expect(sentence(.signalled(number: 9, isOutOfMemory: true)).contains("the memory of the node"))
        #expect(sentence(.signalled(number: 11, isOutOfMemory: false)).contains("SIGSEGV"))
        #expect(sentence(.signalled(number: 37, isOutOfMemory: false)).contains("SIGRTMIN+3"))
        #expect(sentence(.notStarted(reason: "no image.")) == "It could not be started: no image.")
        #expect(sentence(.fenced).contains("lost contact with the cluster"))
        #expect(sentence(.lost).contains("container was lost"))
    }

    @Test func everySentenceEndsWithAFullStop() {
        let exits: [ContainerExit] =
            (0...255).map { .exited(code: $0) } + (1...70).map { .signalled(number: $0, isOutOfMemory: $0 % 2 == 0) }
            + [.fenced, .lost, .shutdown, .notStarted(reason: ""), .notStarted(reason: "x")]
        for exit in exits { #expect(sentence(exit).hasSuffix("."), "\(exit)") }
    }

    @Test func processesThatWereKilledForMemoryAreCounted() {
        let own = OOMKills(killedCount: 3, node: nil, memoryLimit: .mebibytes(32)).message
        #expect(
            own.hasPrefix("3 of its processes were killed because the job needed more than its memory limit of 32 MiB")
        )
        let node = OOMKills(killedCount: 1, node: Bench.node, memoryLimit: .mebibytes(32)).message
        #expect(node.hasPrefix("Node n1 ran out of memory, so the kernel killed one of the job's processes."))
    }

    @Test func onlyAKillFromOutsideIsALoss() {
        #expect(ExitDiagnosis.isLoss(.fenced) && ExitDiagnosis.isLoss(.shutdown))
        #expect(ExitDiagnosis.isLoss(.lost))
        #expect(ExitDiagnosis.isLoss(.signalled(number: 9, isOutOfMemory: false)))
        #expect(!ExitDiagnosis.isLoss(.signalled(number: 9, isOutOfMemory: true)))
        #expect(!ExitDiagnosis.isLoss(.signalled(number: 15, isOutOfMemory: false)))
        #expect(!ExitDiagnosis.isLoss(.exited(code: 137)))
    }

    @Test func delaysDoubleUpToTheirMaximum() {
        let delays = (0...6).map { Backoff(first: .seconds(3), maximum: .seconds(20)).delay(attempt: $0) }
        #expect(delays == [.zero, .seconds(3), .seconds(6), .seconds(12), .seconds(20), .seconds(20), .seconds(20)])
        #expect(Backoff(first: .seconds(1), maximum: .seconds(300)).delay(attempt: .max) == .seconds(300))
        #expect(Backoff(first: .zero, maximum: .seconds(300)).delay(attempt: 3) == .zero)
    }
}
