/// The paths on tmpfs through which a checkpoint passes between CRIU and the store.
package struct CheckpointFolders: Sendable, Equatable {
    /// CRIU's images.
    package var images: String
    /// The archive of the container's writable file system layer.
    package var layer: String
    /// The folder that contains both.
    package var root: String

    package init(root: String) {
        self.root = root
        images = root + "/images"
        layer = root + "/layer.tar"
    }
}
