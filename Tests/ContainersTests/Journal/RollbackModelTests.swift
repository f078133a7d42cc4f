import ClusterModel
import Testing

@testable import FileJournal

/// A mount in memory with two writers, which journals their changes as a tracker would.
private struct ModelMount {
    var names: [EntryName: FileID] = [.top: 1]
    var nodes: [FileID: FileEntry] = [1: entry(1, .folder)]
    var records: [JournalRecord] = [.begin(time: 1000, previous: 0)]
    var nameAuthors: [EntryName: [Author]] = [:]
    var contentAuthors: [FileID: Set<Author>] = [:]
    var modeAuthors: [FileID: [Author]] = [:]
    var clock: Int64 = 1

    static func entry(_ id: FileID, _ kind: FileEntry.Kind) -> FileEntry {
        let version = FileVersion(id: id, size: 0, modified: 0)
        return FileEntry(kind: kind, version: version, mode: 0o755, user: 0, group: 0, target: Array("\(id)".utf8))
    }

    var scan: MountScan {
        var scan = MountScan()
        for (name, id) in names { if let node = nodes[id] { scan.add(node, as: name) } }
        return scan
    }

    func isEmpty(_ id: FileID) -> Bool { !names.keys.contains { $0.folder == id } }

    mutating func checkpoint() {
        records = [.begin(time: 1000, previous: 0), .watched]
        clock = 2000
        nameAuthors = [:]
        contentAuthors = [:]
        modeAuthors = [:]
        let scan = scan
        let paths = scan.entries.map { (scan.path(of: $0) ?? .top, $1) }.sorted { $0.0 < $1.0 }
        records += paths.map { .seen($0, $1) }
        records += paths.map { $1.kind == .folder ? .listed($0) : .copied($1.version, offset: 0) }
    }

    /// Makes one random change to one of these names, in the top folder or in a folder that has such names.
    mutating func act(as author: Author, on leaves: [String], using random: inout SeededGenerator) {
        let folders = scan.folders
        let own = folders.filter { $1.chain(in: folders).allSatisfy { $0 == .top || leaves.contains($0.leaf.text) } }
        func pick() -> EntryName {
            let folder = own.keys.sorted().randomElement(using: &random)
            let leaf = leaves.randomElement(using: &random) ?? ""
            return EntryName(folder: folder ?? 1, leaf: MountPath(leaf.utf8))
        }
        let (name, target) = (pick(), pick())
        let choice = Int.random(in: 0..<7, using: &random)
        let path = name.path(in: folders) ?? .top
        if author == .job { records += name.chain(in: folders).reversed().dropLast().map(folderRecord) }
        guard let node = names[name].flatMap({ nodes[$0] }) else {
            let id = FileID(nodes.count + 1)
            nodes[id] = Self.entry(id, choice < 3 ? .file : choice < 6 ? .folder : .link)
            set(name, to: id, .made, by: author)
            if choice < 3, author == .job { records.append(.created(path, id)) }
            if choice < 3 { write(id, at: path, by: author) }
            return
        }
        let occupant = names[target].flatMap { nodes[$0] }
        switch choice {
        case 0 where isEmpty(node.id): set(name, to: nil, .changed, by: author)
        case 1, 2, 3:
            let isIntoItself = target.chain(in: folders).contains(name)
            let mayReplace = occupant.map { $0.id != node.id && $0.kind == node.kind && isEmpty($0.id) } ?? true
            guard !isIntoItself, mayReplace else { return }
            set(name, to: nil, .changed, by: author)
            set(target, to: node.id, .movedIn, by: author)
        case 4 where node.kind == .file: write(node.id, at: path, by: author)
        case 5 where node.kind == .file && occupant == nil: set(target, to: node.id, .made, by: author)
        case 6 where node.kind != .link:
            let mode = 0o700 + UInt32.random(in: 0..<64, using: &random)
            nodes[node.id]?.mode = mode
            modeAuthors[node.id, default: []].append(author)
            records.append(.mode(node.id, mode, by: author))
        default: break
        }
    }

    /// Carries out a step, and returns false if a real file system would refuse it.
    mutating func apply(_ step: RollbackPlan.Step, on name: EntryName) -> Bool {
        let folders = scan.folders
        guard name.path(in: folders) != nil else { return false }
        switch step {
        case .remove(let entry): return names.removeValue(forKey: name) == entry.id && isEmpty(entry.id)
        case .move(let entry, let source):
            return !name.chain(in: folders).contains(source) && names.removeValue(forKey: source) == entry.id
                && names.updateValue(entry.id, forKey: name) == nil
        case .create(let old), .restore(let old, .recreated, _):
            // A recreated file is a copy, and shares nothing with other names of the old one.
            let id = old.kind == .folder ? old.id : FileID(nodes.count + 1)
            nodes[id] = old
            return names.updateValue(id, forKey: name) == nil
        case .setMode(let mode): names[name].map { nodes[$0]?.mode = mode }
        case .restore(let old, _, _): names[name].map { nodes[$0]?.version = old.version }
        }
        return names[name] != nil
    }

    private func folderRecord(_ name: EntryName) -> JournalRecord {
        .folder(scan.path(of: name) ?? .top, names[name] ?? 0)
    }

    private mutating func set(_ name: EntryName, to id: FileID?, _ change: NameChange, by author: Author) {
        names[name] = id
        nameAuthors[name, default: []].append(author)
        records.append(author == .job ? .named(name, change, id ?? 0, by: .job) : .named(name, .changed, 0, by: .other))
    }

    private mutating func write(_ id: FileID, at path: MountPath, by author: Author) {
        guard let version = nodes[id]?.version else { return }
        records.append(author == .job ? .writes(path, version, .rewrites) : .shared(id, time: clock))
        contentAuthors[id, default: []].insert(author)
        clock += 1
        nodes[id]?.version = FileVersion(id: id, size: clock, modified: clock)
    }
}

struct RollbackModelTests {
    enum Neighbour: CaseIterable { case apart, sameNames, sameNamesWithoutEvents }

    @Test(
        "a plan undoes all of the job's changes or reports a doubt, and none of another's",
        arguments: Neighbour.allCases
    )
    func twoWriters(neighbour: Neighbour) throws {
        var exactRuns = 0
        for seed in 0..<UInt64(200) where try check(seed: seed, neighbour) { exactRuns += 1 }
        #expect(exactRuns >= (neighbour == .apart ? 200 : neighbour == .sameNames ? 20 : 0))
    }

    /// Returns whether the rollback had no doubt.
    private func check(seed: UInt64, _ neighbour: Neighbour) throws -> Bool {
        var random = SeededGenerator(seed: seed)
        var mount = ModelMount()
        func run(steps: Int) {
            for _ in 0..<steps {
                let isJob = Int.random(in: 0..<4, using: &random) > 0
                let isApart = !isJob && neighbour == .apart
                let leaves = isApart ? ["/x", "/y", "/z"] : ["/a", "/b", "/c"]
                mount.act(as: isJob ? .job : .other, on: leaves, using: &random)
            }
        }
        run(steps: 12)
        mount.checkpoint()
        let before = mount
        run(steps: 4 + Int(seed % 20))
        let changed = mount
        let records = mount.records.filter {
            switch $0 {
            case .watched, .named, .mode: neighbour != .sameNamesWithoutEvents
            default: true
            }
        }
        let segment = Segment(id: .start(of: 1), records: records + [.end(time: 9000)], dataSize: 1 << 20)
        let history = FileHistory([segment], incarnations: 1, isStopped: false)
        let plan = RollbackPlanner.plan(history, now: mount.scan, hasOtherWriters: false)
        let note: Comment = "seed \(seed)"
        for (_, name, step) in plan.steps(to: history.tree, from: mount.scan) {
            let isPossible = mount.apply(step, on: name)
            try #require(isPossible, "seed \(seed): \(step) on \(name)")
        }
        for (name, authors) in changed.nameAuthors where authors.last == .other {
            // Without events, a file that is back at the name that the job gave it cannot be told from one that stayed.
            guard neighbour != .sameNamesWithoutEvents || !authors.contains(.job) else { continue }
            #expect(mount.names[name] == changed.names[name], note)
        }
        for (id, authors) in changed.contentAuthors where authors.contains(.other) {
            #expect(mount.nodes[id]?.version == changed.nodes[id]?.version, note)
            #expect(mount.names.values.contains(id) == changed.names.values.contains(id), note)
        }
        for (id, authors) in changed.modeAuthors where authors.last == .other && changed.names.values.contains(id) {
            #expect(mount.nodes[id]?.mode == changed.nodes[id]?.mode, note)
        }
        guard plan.uncertainNames.isEmpty, plan.conflicts.isEmpty else { return false }
        guard neighbour != .sameNamesWithoutEvents else { return true }
        for name in Set(before.names.keys).union(mount.names.keys) {
            guard changed.nameAuthors[name]?.contains(.other) != true else { continue }
            let (old, current) = (
                before.names[name].flatMap { before.nodes[$0] }, mount.names[name].flatMap { mount.nodes[$0] }
            )
            // A new folder stays if somebody else has put something there.
            if old == nil, let current, current.kind == .folder, !mount.isEmpty(current.id) { continue }
            #expect(current?.id == old?.id, note)
            guard let old, changed.contentAuthors[old.id]?.contains(.other) != true else { continue }
            #expect(current?.version == old.version, note)
            if changed.modeAuthors[old.id]?.contains(.other) != true { #expect(current?.mode == old.mode, note) }
        }
        return true
    }
}
