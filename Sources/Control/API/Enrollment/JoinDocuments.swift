// JoinDocuments.swift - the request of a machine that joins a cluster, and a node's answer.
//
// Nodes authenticate each other with certificates, but a new machine has no certificate yet. So
// `posthouse join` sends a `JoinRequest` to an existing node, the issuer. The request has the
// secret of a join token, and the machine's name, address and public key. The `JoinAnswer` has
// either a certificate for that key, with the CA and the seeds, or the reason for a refusal. Each
// document is one line of JSON.
//
// The same documents serve for questions. For example, a request with `dry_run` only asks whether
// the issuer would admit the machine.
//
// See       Docs/Internals/Formats.md, "Enrollment".

package struct JoinRequest: Document {
    /// A request with only this field asks the node to prove that it knows the token.
    package var tokenID = ""
    package var secret = ""
    package var node = ""
    /// Where peers will reach the new node.
    package var address = ""
    /// The key is in PEM format.
    package var publicKey = ""
    /// The node takes the place of an unreachable one with its name.
    package var replaces = false
    /// Only asks whether the request would be granted.
    package var isDryRun = false
    /// `posthouse join` sets this from release 0.7.0 on. A token is not spent without it.
    package var readsParts = false
    /// Among nodes without a cluster, the node with the highest stake founds the cluster.
    package var stake = 0
    /// In a dry run, this field requests the DNS plan of the cluster with this machine in it.
    package var sender: SendersDocument.Node?
    /// Proves that the machine has the private key. Without a signature, the answer has no plan.
    package var signature: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("token_id", &self.tokenID)
        visitor.visit("secret", &self.secret)
        visitor.visit("node", &self.node)
        visitor.visit("address", &self.address)
        visitor.visit("public_key", &self.publicKey)
        visitor.visit("replace", &self.replaces)
        visitor.visit("dry_run", &self.isDryRun)
        visitor.visit("reads_parts", &self.readsParts)
        visitor.visit("stake", &self.stake)
        visitor.visitIfPresent("sender", &self.sender)
        visitor.visitIfPresent("signature", &self.signature)
    }
}

package struct JoinRefusal: Error {
    package enum Cause: String, Sendable { case token, name, request, unavailable }
    package let cause: Cause
    /// The sentence also tells the operator what to do next.
    package let sentence: String

    package init(_ cause: Cause, _ sentence: String) {
        self.cause = cause
        self.sentence = sentence
    }
}

package struct JoinAnswer: Document {
    /// The error is a `JoinRefusal.Cause`, or nil if the request is granted.
    package var error: String?
    package var reason = ""
    package var cluster = ""
    package var seeds: [String] = []
    /// Both are PEM.
    package var authority = ""
    package var certificate = ""
    /// For a `tokenID`: SHA-256 of the node's certificate, and the proof for it. Both in base 64.
    package var fingerprint = ""
    package var proof = ""
    /// The issuing node, written like a seed.
    package var issuer = ""
    /// A node that has no cluster yet lists itself here, and the empty nodes that have asked it.
    package var waiting: [String] = []
    /// These two answer a `sender`.
    package var plan: DNSPlanDocument?
    package var deliversDirectly: Bool?

    package init() {}

    package init(_ refusal: JoinRefusal) {
        self.error = refusal.cause.rawValue
        self.reason = refusal.sentence
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("error", &self.error)
        visitor.visit("reason", &self.reason)
        visitor.visit("cluster", &self.cluster)
        visitor.visit("seeds", &self.seeds)
        visitor.visit("authority", &self.authority)
        visitor.visit("certificate", &self.certificate)
        visitor.visit("fingerprint", &self.fingerprint)
        visitor.visit("proof", &self.proof)
        visitor.visit("issuer", &self.issuer)
        visitor.visit("waiting", &self.waiting)
        visitor.visitIfPresent("plan", &self.plan)
        visitor.visitIfPresent("direct", &self.deliversDirectly)
    }
}
