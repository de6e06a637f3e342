// CellsDocument.swift - the status of several clusters, as `cluster status --cell …` prints it.

/// `posthouse.cells/1`.
package struct CellsDocument: Document {
    /// `healthy` if all cells are, `no_quorum` if none takes mail, else `degraded`.
    package var status = "unknown"
    /// Sums over the cells that have answered; `oldestSeconds` is the greatest.
    package var queue = ClusterDocument.Queue()
    package var rates = ClusterDocument.Rates()
    package var cells: [Cell] = []

    package init() {}

    package init(_ cells: [Cell]) {
        self.cells = cells
        let clusters = cells.compactMap(\.cluster)
        let isHealthy = cells.allSatisfy { $0.cluster?.health == .healthy }
        let works = clusters.contains { $0.health != .noQuorum }
        self.status = (isHealthy ? ClusterHealth.healthy : works ? .degraded : .noQuorum).rawValue
        for cluster in clusters {
            if let queue = cluster.queue { self.add(queue) }
        }
        self.rates = ClusterDocument.Rates(of: clusters.flatMap(\.nodes))
    }

    private mutating func add(_ part: ClusterDocument.Queue) {
        for count in [
            \ClusterDocument.Queue.messages, \.recipients, \.due, \.leased, \.deferred, \.held,
            \.scheduled, \.sending,
        ] {
            self.queue[keyPath: count] &+= part[keyPath: count]
        }
        self.queue.storedBytes &+= part.storedBytes
        self.queue.originalBytes &+= part.originalBytes
        self.queue.oldestSeconds = [self.queue.oldestSeconds, part.oldestSeconds]
            .compactMap { $0 }.max()
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.cells/1")
        visitor.visit("status", &self.status)
        visitor.visit("queue", &self.queue)
        visitor.visit("rates", &self.rates)
        visitor.visit("cells", &self.cells)
    }

    package struct Cell: Document {
        package var name = ""
        /// Nil: no node has answered, and `error` says why.
        package var cluster: ClusterDocument?
        package var error: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("cluster", &self.cluster)
            visitor.visit("error", &self.error)
        }
    }
}
