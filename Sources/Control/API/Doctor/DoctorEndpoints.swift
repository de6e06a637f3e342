// DoctorEndpoints.swift - the endpoint that runs all checks, and its document.

extension API {
    package static let doctor = HTTPEndpoint(
        .get, "/v1/doctor", name: "runChecks", topic: "Cluster", permission: .readCluster,
        summary: "Checks the settings, routes, certificates and clocks of all nodes, and the DNS.",
        query: DoctorQuery.self, answer: DoctorDocument.self, errors: [.noSuchAccount] + .ofReading,
        details: "Each node connects to its next hops, and sends no mail. That can take two "
            + "minutes. Failed checks are answered with 200 too. For the role `read`, a node "
            + "signs in at unchanged routes at most once an hour.")

    package static let testNotification = HTTPEndpoint(
        .post, "/v1/notify/test", name: "testNotification", topic: "Cluster",
        permission: .operateCluster,
        summary: "Sends a test notification to everybody in `[notify]`.",
        answer: DoctorDocument.self, errors: .ofReading,
        details: "The node that is asked sends it, which can take 90 seconds. A "
            + "notification that fails is answered with 200 too.")
}

package struct DoctorQuery: Document {
    package var account: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "account", &self.account,
            "Check only the domains of this account, or of `platform:NAME`.")
    }
}

package struct DoctorDocument: Document {
    /// Raw values appear in JSON.
    package enum Level: String, Sendable {
        case ok, warning, error
        /// The DNS or a node gave no answer.
        case unknown
    }

    package struct Check: Document {
        package var check = ""
        package var level = ""
        package var nodes: [String] = []
        package var account: String?
        package var text = ""
        package var remedy: String?
        package var publish: String?

        package init() {}

        package init(_ level: Level, _ check: String, _ text: String, remedy: String? = nil) {
            self.level = level.rawValue
            self.check = check
            self.text = text
            self.remedy = remedy
        }

        package var fails: Bool { ![.ok, .warning].contains(Level(rawValue: self.level)) }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("check", &self.check, "Such as `settings`, `route`, `ptr` or `spf`.")
            visitor.visit("level", &self.level, "`ok`, `warning`, `error` or `unknown`.")
            visitor.visit("nodes", &self.nodes, "In a cluster, the nodes that it is about.")
            visitor.visitIfPresent(
                "account", &self.account, "The account whose domain it is about.")
            visitor.visit("text", &self.text)
            visitor.visit("remedy", &self.remedy, "Null if the level is `ok`.")
            visitor.visit("publish", &self.publish, "The DNS record that would fix the problem.")
        }
    }

    package var passes = false
    package var checks: [Check] = []
    package var listeners: [String] = []
    package var domains: [String] = []

    package init() {}

    package init(checks: [Check]) {
        self.checks = checks
        self.passes = !checks.contains(where: \.fails)
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.doctor/1")
        visitor.visit("passes", &self.passes, "No level is `error` or `unknown`.")
        visitor.visit("checks", &self.checks)
        visitor.visit("listeners", &self.listeners, "Where the asked node accepts SMTP.")
        visitor.visit("domains", &self.domains, "The sending domains that were checked.")
    }
}
