// ProblemEndpoints.swift - whether mail flows, whether the cluster is safe, and what to do.

package import Primitives

extension API {
    package static let problems = HTTPEndpoint(
        .get, "/v1/problems", name: "listProblems", topic: "Cluster", permission: .readCluster,
        summary: "Says whether mail flows and the cluster is safe, and ranks the problems.",
        answer: ProblemsDocument.self, errors: [],
        details: """
            It has the [reasons, warnings and notes](Status.md#problems) of all nodes that answer, \
            and needs no quorum. An answer may be a few seconds old.
            """)
}

/// `posthouse.problems/1`.
package struct ProblemsDocument: Document {
    package static let problemsMax = 64

    package var flow = Answer()
    package var safety = Answer()
    package var problems: [Problem] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.problems/1")
        visitor.visit("flow", &self.flow, "`flowing`, `idle`, `impaired` or `stopped`.")
        visitor.visit("safety", &self.safety, "`safe`, `single`, `degraded` or `no_quorum`.")
        visitor.visit("problems", &self.problems, "The worst first; at most \(Self.problemsMax).")
    }

    package struct Answer: Document {
        package var state = "unknown"
        package var sentence = ""

        package init() {}

        package init(_ state: String, _ sentence: String) {
            (self.state, self.sentence) = (state, sentence)
        }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("state", &self.state)
            visitor.visit("sentence", &self.sentence)
        }
    }

    package struct Problem: Document {
        package var label = ""
        package var severity = "note"
        package var area = "safety"
        package var sentence = ""
        package var remedy = ""
        package var reply: String?
        package var nodes: [String] = []
        package var waiting: Int?
        package var subject: Subject?
        package var lastChange: ConfigHistoryDocument.Version?
        package var steps: [Step] = []
        package var causedBy: String?
        package var effects: [String]?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("label", &self.label)
            visitor.visit("severity", &self.severity, "`critical`, `warning` or `note`.")
            visitor.visit("area", &self.area, "`flow` or `safety`.")
            visitor.visit("sentence", &self.sentence)
            visitor.visit("remedy", &self.remedy)
            visitor.visit("nodes", &self.nodes, "Those that it is about, or that report it.")
            visitor.visit("waiting", &self.waiting, "Deliveries that wait there, if known.")
            visitor.visit("subject", &self.subject)
            visitor.visit(
                "suspect", &self.lastChange,
                "The last day's last change of the settings, if settings can cause the problem.")
            visitor.visit("steps", &self.steps, "The likeliest first.")
            visitor.visitIfPresent("reply", &self.reply, ReasonDocument.replyHelp)
            visitor.visitIfPresent("caused_by", &self.causedBy, ReasonDocument.causeHelp)
            visitor.visitIfPresent("effects", &self.effects, ReasonDocument.effectsHelp)
        }
    }

    package struct Subject: Document, Hashable {
        package var kind = ""
        package var name = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "kind", &self.kind,
                "`site`, `host`, `pool`, `source`, `account`, `webhook`, `zone` or `node`."
            )
            visitor.visit("name", &self.name)
        }
    }

    package struct Step: Document {
        package var title = ""
        package var command = ""
        package var request: Action?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("title", &self.title)
            visitor.visit("command", &self.command, "Quoted for a shell.")
            visitor.visit(
                "request", &self.request,
                "A POST that does the same. Null for a step that only reads, or needs more care.")
        }
    }

    package struct Action: Document {
        package var path = ""
        package var body = JSON.null
        package var permission = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("path", &self.path)
            visitor.visit("body", &self.body)
            visitor.visit("permission", &self.permission, "What the caller needs.")
        }
    }
}
