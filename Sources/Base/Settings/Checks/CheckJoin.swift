// CheckJoin.swift - the settings of a node that joins its cluster by a shared secret.
//
// Gives     the certificates and the seed that such a node keeps in its data directory.
// See       Docs/Internals/Membership.md#autoscaling.

import Primitives

extension Settings.Cluster {
    /// What a node with `join` keeps below its data directory.
    package struct JoinFiles: Sendable {
        package let folder: String

        package init(data: String) { self.folder = data + "/pki" }

        package var ca: String { self.folder + "/ca.pem" }
        /// Only on the node that has founded the cluster.
        package var caKey: String { self.folder + "/ca.key" }
        package var certificate: String { self.folder + "/node.pem" }
        package var key: String { self.folder + "/node.key" }
        /// The member that the node asks first, as in `seeds`. It is written last.
        package var seed: String { self.folder + "/seed" }
        /// Says that the cluster has removed this disk.
        package var removed: String { self.folder + "/removed" }
    }

    /// Anybody who reaches the peer port can test guesses of the secret, so it must be long.
    package static let joinSecretBytesMin = 24
    /// Keys that `join` replaces.
    static let keysOfJoin = ["seeds", "ca", "certificate", "key"]

    package var joinsBySecret: Bool { !self.join.isEmpty }

    /// How long a worker may be away; nil: for ever.
    package var workerAbsenceMax: Duration? {
        let time = self.forgetAfter ?? (self.joinSecretFile.isEmpty ? .zero : .seconds(3600))
        return time == .zero ? nil : time
    }

    /// Reads the file each time, so that a new secret counts at once. Nil if there is none.
    ///
    /// The name is part of it, so that a node cannot join another cluster with the same file.
    package func readJoinSecret() -> String? {
        guard !self.joinSecretFile.isEmpty,
            // `Check` names such faults; without a secret nobody joins.
            let line = try? SavedText.firstLine(FileAccess.system.read(self.joinSecretFile)),
            line.utf8.count >= Self.joinSecretBytesMin
        else { return nil }
        return "\(self.name) \(line)"
    }
}

extension Check {
    mutating func join(_ cluster: inout Settings.Cluster, data: String) {
        let (path, least) = ("cluster.join_secret_file", Settings.Cluster.joinSecretBytesMin)
        if !cluster.joinSecretFile.isEmpty, let secret = self.secret(cluster.joinSecretFile, path),
            secret.utf8.count < least
        {
            self.fault(
                path, "the secret in \(cluster.joinSecretFile) is too easy to guess",
                "use \(least) characters or more, e.g. openssl rand -hex 32")
        }
        guard cluster.joinsBySecret else {
            guard self.places.written["cluster.join"] != nil, cluster.seeds.isEmpty else { return }
            return self.fault("cluster.join", "cluster.join is empty", "name other nodes")
        }
        if cluster.joinSecretFile.isEmpty {
            self.fault("cluster.join", "cluster.join without a secret", "add join_secret_file")
        }
        if cluster.listen.port == 0 {
            self.fault("cluster.listen", "cluster.join needs a fixed port", "name one, as 7650")
        }
        for key in Settings.Cluster.keysOfJoin + ["ca_key", "share_ca_key"]
        where self.places.written["cluster.\(key)"] != nil {
            self.fault(
                "cluster.\(key)", "cluster.\(key) and cluster.join both given",
                "remove \(key): with join, the node gets it from its cluster")
        }
        let own = Settings.Cluster.JoinFiles(data: data)
        (cluster.ca, cluster.certificate, cluster.key) = (own.ca, own.certificate, own.key)
        // These files are missing before the first start, which makes them.
        cluster.sharesCAKey = (try? self.files.read(own.caKey)) != nil
        cluster.caKey = cluster.sharesCAKey ? own.caKey : ""
        // Without a seed, the node asks for one.
        let seed = try? Kind<Settings.Seed>.seed.parse(
            .text(SavedText.firstLine(self.files.read(own.seed))))
        cluster.seeds = seed.map { [$0] } ?? []
    }
}
