internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The job whose files a fetch brings.
package struct FetchedRun: Sendable {
    /// The job's ID.
    package let id: String
    /// The job's name, made safe as the name of a folder.
    package let name: String
    /// Whether the job has completed.
    package let isGood: Bool
    /// Whether the fetch brings all of the job's results, so that it takes the place of an earlier run's.
    package let isWhole: Bool
    /// The digests and link targets of the project that the job began with, by path.
    package var inputs: [String: String] = [:]

    package init(id: String, name: String, isGood: Bool, isWhole: Bool) {
        self.id = id
        self.name = String(name.prefix(100).map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "-" })
        self.isGood = isGood
        self.isWhole = isWhole
    }
}

/// The files of a job that did not complete would mix with those of one that did.
package struct GoodResultInPlace: Error {}

/// The folder into which one fetch moves the files that it displaces.
struct PreviousFiles {
    private static let trashSeconds = 7.0 * 86400

    /// The folder's path within that of the ``FetchRecord``.
    let name: String
    private let root: String

    /// Chooses a new folder, and deletes the expired ones.
    ///
    /// Only results that are superseded file by file are `isDisposable`. Anything else stays until the user deletes it.
    init(in recordFolder: String, before run: FetchedRun, isDisposable: Bool) throws {
        let parent = isDisposable ? "trash" : "previous"
        try FileSystem.createFolder("\(recordFolder)/\(parent)")
        guard FileSystem.status("\(recordFolder)/\(parent)")?.kind == .folder else {
            throw ContentError("\(FetchRecord.folderName)/\(parent) is no folder; remove it")
        }
        for old in try isDisposable ? FileSystem.list("\(recordFolder)/trash") : [] {
            let path = "\(recordFolder)/trash/\(old)"
            guard let status = FileSystem.status(path) else { continue }
            if status.modified.seconds + Self.trashSeconds < WallClock.now().seconds { try FileSystem.removeAll(path) }
        }
        var name = "\(parent)/before-\(run.name)"
        var number = 1
        while FileSystem.status("\(recordFolder)/\(name)") != nil {
            number += 1
            name = "\(parent)/before-\(run.name).\(number)"
        }
        self.name = name
        root = "\(recordFolder)/\(name)"
    }

    /// Moves the file or link at `place` to `path` in this folder.
    func take(_ place: String, as path: String) throws {
        let target = try prepare(path)
        if unsafe rename(place, target) == 0 { return }
        guard errno == EXDEV else { throw SystemError.last("move aside", place) }
        // The file is below a mount point.
        try copy(place, as: path)
        guard unsafe unlink(place) == 0 else { throw SystemError.last("move aside", place) }
    }

    /// Adds a file or link that both results have; a hard link would change with the new result.
    func copy(_ place: String, as path: String) throws {
        let target = try prepare(path)
        if let link = FileSystem.linkTarget(place) {
            guard unsafe symlink(link, target) == 0 else { throw SystemError.last("move aside", place) }
        } else if let status = FileSystem.status(place), status.kind == .file {
            let copy = try FileSystem.create(target, mode: status.mode & 0o777)
            try OwnedDescriptor(opening: place, O_RDONLY | O_NOFOLLOW).copy(to: copy, path: place)
            FileSystem.setModificationTime(status.modified, of: target)
            try copy.synchronize(path: place)
        }
    }

    private func prepare(_ path: String) throws -> String {
        try FileSystem.createFolder(FileSystem.parent(of: "\(root)/\(path)"))
        return "\(root)/\(path)"
    }
}
