package import JobModel

extension Dataset {
    /// The dataset without the users who have read it, whom workers need not know.
    package var withoutReaders: Dataset {
        var dataset = self
        for index in versions.indices { dataset.versions[index].readers = [] }
        return dataset
    }

    /// The nodes that keep or must fetch a replica of any version.
    package var replicaNodes: Set<NodeID> { Set(versions.flatMap { $0.holders + $0.wantedHolders }) }
}

extension DatasetTable {
    /// Creates the partial table of a view.
    package init(_ datasets: [Dataset]) {
        self.init()
        all = datasets.sorted { $0.name < $1.name }
    }
}
