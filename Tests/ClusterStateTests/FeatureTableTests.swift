import ClusterState
import Foundation
import JobModel
import Testing

extension JSONDecoder {
    /// A decoder that knows the commands, tables and attachments of features.
    convenience init(with features: StateExtension) {
        self.init()
        userInfo = features.userInfo
    }
}

/// A small feature, which keeps notes and counts submissions.
struct FeatureTableTests {
    private struct Notes: FeatureTable {
        static let storedPath = ["notes"]
        static let firstVersion = 12
        var texts: [String] = []
        var submissions = 0

        func observes(_ command: Command) -> Bool { if case .job(.submit) = command { true } else { false } }
        static func didApply(_ command: Command, in change: inout StateChange) { change[Self.self].submissions += 1 }
    }

    private enum NoteCommand: FeatureCommand {
        case addNote(text: String)
        case noteJob(job: JobID)

        enum CodingKeys: String, CodingKey, CaseIterable {
            case addNote, noteJob
        }

        var requiredVersion: Int { 12 }
        var time: Timestamp? { Bench.at(5) }
        var sender: CommandSender { if case .noteJob(let job) = self { .nodeOfJob(job) } else { .user } }

        func apply(to change: inout StateChange) throws(Refusal) {
            guard case .addNote(let text) = self else { return change[Notes.self].texts.append("job") }
            change[Notes.self].texts.append(text)
            change.audit("Noted.", by: Bench.user, at: Bench.at(5))
            if text.isEmpty { throw Refusal(.invalid, "The note is empty.") }
        }
    }

    private static let features = StateExtension(commands: [NoteCommand.self], tables: [Notes.self])
    private static let note = Command(NoteCommand.addNote(text: "a"))
    private var bench = Bench(state: ClusterState(with: features))

    private static func requested(_ command: Command) -> Command {
        let origin = RequestOrigin(agent: Bench.node, address: "::1", isProved: true)
        return .attributed(
            .ofUser(act: UserRequest(user: Bench.user, time: Bench.at(5), origin: origin), command: command)
        )
    }

    @Test mutating func `A table is stored under its key, and only while it has content`() throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        #expect(try encoder.encode(bench.state) == encoder.encode(ClusterState()))
        bench.apply(Self.note)
        let bytes = try encoder.encode(bench.state)
        #expect(String(decoding: bytes, as: UTF8.self).contains(#""notes":{"submissions":0,"texts":["a"]}"#))
        #expect(try JSONDecoder(with: Self.features).decode(ClusterState.self, from: bytes)[Notes.self].texts == ["a"])
    }

    @Test func `A command is unknown without its feature`() throws {
        let bytes = try JSONEncoder().encode(Self.requested(Self.note))
        #expect(try JSONDecoder(with: Self.features).decode(Command.self, from: bytes) == Self.requested(Self.note))
        #expect(throws: UnknownCommand.self) { try JSONDecoder().decode(Command.self, from: bytes) }
    }

    @Test mutating func `A command that is refused halfway changes nothing`() {
        #expect(bench.refusal(Command(NoteCommand.addNote(text: "")))?.code == .invalid)
    }

    @Test mutating func `A user's command is audited with its request`() {
        #expect(Self.note.isUserRequest)
        bench.apply(Self.requested(Self.note))
        #expect(bench.state.audit.last?.origin?.address == "::1")
    }

    @Test mutating func `A table observes nothing in a log of an earlier format`() {
        bench.submit()
        #expect(bench.state[Notes.self].submissions == 0)
    }

    @Test mutating func `A table sees a user's command once, and no refused one`() {
        bench.apply(Self.note)
        let submission = Submission(
            id: Bench.id(1),
            specification: Bench.specification(),
            submitter: Bench.user,
            time: Bench.at(0)
        )
        bench.apply(Self.requested(.job(.submit(submission))))
        #expect(bench.refusal(.job(.submit(submission)))?.code == .conflict)
        #expect(bench.state[Notes.self].submissions == 1)
    }

    @Test mutating func `A worker sends only the commands about its own jobs`() {
        bench.submit()
        bench.begin()
        let report = Command(NoteCommand.noteJob(job: Bench.id(1)))
        #expect(bench.refusal(.attributed(.ofNode(node: Bench.node, command: Self.note)))?.code == .invalid)
        #expect(bench.refusal(.attributed(.ofNode(node: NodeID(rawValue: "other"), command: report)))?.code == .stale)
        bench.apply(.attributed(.ofNode(node: Bench.node, command: report)))
        #expect(bench.state[Notes.self].texts == ["job"])
    }

    @Test mutating func `A new command waits until all nodes are upgraded`() {
        for number in 1...2 {
            bench.apply(.node(.registerNode(Bench.registration(number) { $0.speaks = StateVersion.lastRelease })))
        }
        #expect(bench.state.versionRefusal(to: Self.note)?.reason?.code == .upgradeNeeded)
    }
}
