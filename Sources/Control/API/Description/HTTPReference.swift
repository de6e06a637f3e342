// HTTPReference.swift - prints endpoints as the manual's HTTP reference, in Markdown.
//
// See       Docs/Reference/HTTP.md, which `posthouse docs http` writes.

import Primitives

package struct HTTPReference {
    private var text = ""
    /// Those that the text has mentioned so far.
    private var documents: [(title: String, members: [Schema.Member], isRequest: Bool)] = []

    package static func markdown(of all: [Declaration]) -> String {
        let endpoints = all.filter { $0.permission != .page }
        var page = Self()
        page.text = Self.introduction
        for endpoint in endpoints {
            page.text += "| \(Self.link(endpoint)) | \(endpoint.summary) "
            page.text += "| `\(endpoint.permission.rawValue)` |\n"
        }
        page.addPermissions()
        page.text += "\n## Conventions\n\n\(Self.conventions)\n"
        page.addErrors(endpoints.flatMap(\.errors) + [.noSuchPath, .wrongMethod, .internalError])
        for topic in endpoints.map(\.topic).withoutDuplicates {
            page.text += "\n## \(topic)\n"
            let members = endpoints.filter { $0.topic == topic }
            for endpoint in members {
                let model = members.first { Self.isAlike($0, endpoint) }
                page.add(endpoint, like: model?.name == endpoint.name ? nil : model)
            }
        }
        page.addDocuments()
        return page.text
    }

    private static func isAlike(_ a: Declaration, _ b: Declaration) -> Bool {
        !a.details.isEmpty && a.details == b.details && a.parameters == b.parameters
            && a.query == b.query && a.request == b.request && a.answer == b.answer
            && a.errors == b.errors
    }

    private static func link(_ endpoint: Declaration) -> String {
        let kept = endpoint.title.lowercased().filter { !"/{}.".contains($0) }
        return "[`\(endpoint.title)`](#\(kept.replacing(" ", with: "-")))"
    }

    private mutating func addPermissions() {
        self.text += Self.permissions
        for permission in Permission.allCases {
            let keyless =
                switch permission.audience {
                case .anybody: "anybody"
                case .localUsers: "every user of the machine"
                case .operators: "root, and the relay's own user"
                }
            let roles = Role.all(with: permission).map { "`\($0.rawValue)`" }
            self.text += "| `\(permission.rawValue)` | \(permission.meaning) "
            self.text += "| \(roles.joined(separator: ", ")) | \(keyless) |\n"
        }
    }

    private mutating func addErrors(_ all: [ErrorCode]) {
        self.text += Self.errors
        for code in all.withoutDuplicates.sorted(by: { ($0.status, $0.name) < ($1.status, $1.name) }
        ) {
            self.text += "| \(code.status) | `\(code.name)` | \(code.meaning) |\n"
        }
        self.text += Self.overload
    }

    private mutating func add(_ endpoint: Declaration, like model: Declaration?) {
        self.text += "\n### \(endpoint.title)\n\n\(endpoint.summary)"
        if let model {
            self.text += " Otherwise it is like \(Self.link(model)).\n"
            return
        }
        self.text += endpoint.details.isEmpty ? "\n" : "\n\n\(endpoint.details)\n"
        self.addTable("parameter", endpoint.parameters + endpoint.query, isRequest: true)
        if !endpoint.headers.isEmpty {
            self.text += "\n| header field | meaning |\n|---|---|\n"
            self.text += endpoint.headers.map { "| `\($0.name)` | \($0.about) |\n" }.joined()
        }
        self.text += "\n"
        if !endpoint.request.isEmpty {
            let forms = self.describe(endpoint.request, isRequest: true)
            self.text += "- Body: \(forms)\n"
        }
        let statuses = endpoint.statuses.map { "\($0)" }.joined(separator: " or ")
        let answer = self.describe(endpoint.answer, isRequest: false)
        self.text += "- Answer: \(statuses)\(endpoint.method == .head ? "" : ", " + answer)\n"
        let common: [ErrorCode] = [.invalid, .unauthorized, .forbidden, .tooLarge, .busy]
        let own = endpoint.errors.filter { !common.contains($0) }.map { "`\($0.name)`" }
        if !own.isEmpty { self.text += "- [Errors](#errors): \(own.joined(separator: ", "))\n" }
    }

    private mutating func describe(_ forms: [ContentForm], isRequest: Bool) -> String {
        forms.map { form in
            guard let schema = form.schema, !schema.members.isEmpty else {
                return "`\(form.mediaType)`"
            }
            return self.describe(schema, isRequest: isRequest)
        }.joined(separator: " or ")
    }

    private mutating func describe(_ schema: Schema, isRequest: Bool) -> String {
        switch schema.kind {
        case .flag: return "boolean"
        case .number: return "number"
        case .text, .pattern: return "string"
        case .constant(let text): return "`\(text)`"
        case .map: return "object"
        case .texts: return "object of strings"
        case .either(let forms):
            return forms.map { self.describe($0, isRequest: isRequest) }.joined(separator: " or ")
        case .anything: return "any value"
        case .list(let item): return "list of " + self.describe(item, isRequest: isRequest)
        case .integer:
            guard let range = schema.range else { return "integer" }
            return "integer from \(range.lowerBound)"
                + (range.upperBound == .max ? "" : " to \(range.upperBound)")
        case .document(let name, let members):
            let title = Schema.title(name, isRequest: isRequest)
            if !self.documents.contains(where: { $0.title == title }) {
                self.documents.append((title, members, isRequest))
            }
            return "[\(title)](#\(title.lowercased())-object)"
        }
    }

    private mutating func addTable(_ heading: String, _ members: [Schema.Member], isRequest: Bool) {
        guard !members.isEmpty else { return }
        self.text += "\n| \(heading) | type | meaning |\n|---|---|---|\n"
        for member in members {
            var type = self.describe(member.schema, isRequest: isRequest)
            if isRequest, member.presence == .required { type += ", required" }
            if !isRequest, member.presence == .optional {
                type += ", or absent"
            } else if !isRequest, member.schema.isNullable {
                type += ", or null"
            }
            self.text += "| `\(member.name)` | \(type) | \(member.about) |\n"
        }
    }

    private mutating func addDocuments() {
        self.text += "\n## Objects\n"
        var index = 0
        // A table may mention further documents.
        while index < self.documents.count {
            let document = self.documents[index]
            self.text += "\n### \(document.title) object\n"
            self.addTable("member", document.members, isRequest: document.isRequest)
            index += 1
        }
    }
}
