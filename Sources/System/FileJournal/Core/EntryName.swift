/// A name in a folder, which unlike a path stays the same when that folder is renamed.
struct EntryName: Hashable, Sendable {
    static let top = EntryName(folder: 0, leaf: .top)

    var folder: FileID
    /// A path of one component.
    var leaf: MountPath

    /// This name and those of the enclosing folders, as far as `folders` has them.
    func chain(in folders: [FileID: EntryName]) -> some Sequence<EntryName> {
        sequence(first: self) { $0 == .top ? nil : folders[$0.folder] }.prefix(folders.count + 1)
    }

    /// The path, given the name of each folder; nil if a folder on the way is missing.
    func path(in folders: [FileID: EntryName]) -> MountPath? {
        let names = Array(chain(in: folders))
        return names.last == .top ? MountPath(encoded: names.reversed().map(\.leaf.text).joined()) : nil
    }
}

/// Whose process has made a change.
enum Author: String, Sendable { case job, other, unknown }

/// What an event says about the state of a name before it was changed.
enum NameChange: String, Sendable {
    /// The name was free, and was given to a new file, folder or link.
    case made
    /// Something was renamed to it; if that replaced anything, a further record says so.
    case movedIn = "moved-in"
    /// The name was in use, or may have been.
    case changed
}

/// The changes of one name since a checkpoint.
struct NameHistory: Sendable {
    var authors: Set<Author> = []
    var lastAuthor = Author.unknown
    /// What the name referred to after the job's last change; 0 for nothing.
    var result: FileID = 0
    /// Whether the name was somebody else's, or had never been recorded, before its latest change.
    var wasForeign = false
    var wasUnrecorded = false
}

/// The changes of one file's attributes since a checkpoint.
struct ModeHistory: Sendable {
    var authors: Set<Author> = []
    /// The modes after the changes that may be the job's, in order.
    var ownModes: [UInt32] = []
}
