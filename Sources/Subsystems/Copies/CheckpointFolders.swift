/// Where a checkpoint lies in memory between CRIU and the store.
package struct CheckpointFolders: Sendable, Equatable {
    /// CRIU's images.
    package var images: String
    /// The archive of the writable layer.
    package var layer: String
    /// Both are below this folder.
    package var root: String

    package init(root: String) {
        self.root = root
        images = root + "/images"
        layer = root + "/layer.tar"
    }
}
