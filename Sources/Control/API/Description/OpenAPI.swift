// OpenAPI.swift - endpoints as an OpenAPI description.
//
// Applications generate their clients from this description. A port builds it from the same
// declarations as its router, so it has every endpoint except web pages and Amazon SES's API.
//
// The node accepts several forms of some members: `to` may be a list or one string, for example.
// Generators turn such unions into code that does not compile, or that rejects valid values. The
// description therefore has only the usual form of each member.
//
// Standard  OpenAPI 3.1.1; JSON Schema 2020-12.

package import Primitives

package struct OpenAPI {
    private var components: [JSON.Member] = []
    private var isAPIPort = false

    /// - Parameter url: where clients reach the port.
    package static func document(
        of endpoints: [Declaration], isAPIPort: Bool = false, url: String? = nil
    ) -> JSON {
        var writer = Self()
        writer.isAPIPort = isAPIPort
        let endpoints = endpoints.filter { $0.permission != .page }
        let paths = endpoints.map(\.path).withoutDuplicates.map { path in
            let operations = endpoints.filter { $0.path == path }.map {
                JSON.Member(name: $0.method.rawValue.lowercased(), value: writer.operation($0))
            }
            return JSON.Member(name: path, value: .object(operations))
        }
        return Self.withoutNulls([
            "openapi": "3.1.1",
            "info": [
                "title": "Posthouse", "version": .text(Version.text),
                "description": Self.prose(HTTPReference.conventions),
            ],
            "servers": url.map { .list([["url": .text($0)]]) } ?? .null,
            "tags": .list(endpoints.map(\.topic).withoutDuplicates.map { ["name": .text($0)] }),
            "paths": .object(paths),
            "components": [
                "securitySchemes": ["token": ["type": "http", "scheme": "bearer"]],
                "schemas": .object(writer.components.sorted { $0.name < $1.name }),
            ],
        ])
    }

    private mutating func operation(_ endpoint: Declaration) -> JSON {
        var parameters = endpoint.parameters.map { self.parameter($0, in: "path") }
        parameters += endpoint.query.map { self.parameter($0, in: "query") }
        // OpenAPI describes `Accept` by the media types of the response.
        let headers = endpoint.headers.filter { $0.name != MailCSV.accept.name }
        parameters += (headers + endpoint.commonHeaders).map { header in
            [
                "name": .text(header.name), "in": "header", "schema": ["type": "string"],
                "description": Self.prose(header.about),
            ]
        }
        let body: JSON = [
            "required": .flag(!endpoint.requestMayBeLeftOut),
            "content": self.content(endpoint.request, isRequest: true),
        ]
        let isOpen = endpoint.permission.audience == .anybody
        return Self.withoutNulls([
            "operationId": .text(endpoint.name), "tags": .list([.text(endpoint.topic)]),
            "summary": Self.prose(endpoint.summary), "description": Self.prose(endpoint.details),
            "security": .list(isOpen ? [] : [["token": .list([])]]),
            "x-permission": .text(endpoint.permission.rawValue),
            "x-platforms-only": self.isOnlyForPlatforms(endpoint) ? .flag(true) : .null,
            "parameters": parameters.isEmpty ? .null : .list(parameters),
            "requestBody": endpoint.request.isEmpty ? .null : body,
            "responses": self.responses(endpoint),
        ])
    }

    private func isOnlyForPlatforms(_ endpoint: Declaration) -> Bool {
        self.isAPIPort && endpoint.isForPlatforms
    }

    private mutating func parameter(_ member: Schema.Member, in place: String) -> JSON {
        var schema = member.schema
        schema.isNullable = false
        return Self.withoutNulls([
            "name": .text(member.name), "in": .text(place),
            "required": .flag(place == "path" || member.presence == .required),
            "description": Self.prose(member.about),
            "schema": self.schema(schema, isRequest: true),
        ])
    }

    private mutating func responses(_ endpoint: Declaration) -> JSON {
        let hasCSV = endpoint.headers.contains { $0.name == MailCSV.accept.name }
        let forms = endpoint.answer + (hasCSV ? [ContentForm(MailCSV.mediaType)] : [])
        let content = self.content(forms, isRequest: false)
        var responses = endpoint.statuses.map { status in
            let about = status == endpoint.statuses.first ? "Done." : "See the description."
            let response: JSON = [
                "description": .text(about), "content": endpoint.method == .head ? .null : content,
            ]
            return JSON.Member(name: "\(status)", value: Self.withoutNulls(response))
        }
        var possible = endpoint.errors
        if endpoint.takesAccountField { possible.append(.noSuchAccount) }
        if self.isOnlyForPlatforms(endpoint) { possible.append(.noSuchPath) }
        let errors = possible.map { self.isAPIPort ? $0.onAPIPort : $0 }.withoutDuplicates
        for status in errors.map(\.status).withoutDuplicates.sorted() {
            let codes = errors.filter { $0.status == status }
            let lines = codes.map { "- `\($0.name)`: \($0.meaning)" }
            let retry: JSON = ["Retry-After": ["required": true, "schema": ["type": "integer"]]]
            let response: JSON = [
                "description": Self.prose(lines.joined(separator: "\n")),
                "x-errors": .list(codes.map { .text($0.name) }),
                "headers": status == 503 ? retry : .null,
                "content": self.content(ErrorDocument.forms, isRequest: false),
            ]
            responses.append(JSON.Member(name: "\(status)", value: Self.withoutNulls(response)))
        }
        return .object(responses)
    }

    private mutating func content(_ forms: [ContentForm], isRequest: Bool) -> JSON {
        .object(
            forms.map { form in
                let bytes: JSON =
                    form.mediaType.hasPrefix("text/")
                    ? ["type": "string"] : ["type": "string", "format": "binary"]
                let schema = form.schema.map { self.schema($0, isRequest: isRequest) } ?? bytes
                return JSON.Member(name: form.mediaType, value: ["schema": schema])
            })
    }

    private mutating func schema(_ schema: Schema, isRequest: Bool, about: String = "") -> JSON {
        func type(_ name: JSON) -> JSON { schema.isNullable ? .list([name, "null"]) : name }
        let json: JSON
        switch schema.kind {
        case .flag: json = ["type": type("boolean")]
        case .number: json = ["type": type("number")]
        case .text: json = ["type": type("string")]
        case .pattern(let pattern): json = ["type": type("string"), "pattern": .text(pattern)]
        case .constant(let text): json = ["type": "string", "const": .text(text)]
        case .anything: json = .object([])
        case .integer:
            let (least, most) = (schema.range?.lowerBound, schema.range?.upperBound)
            json = [
                "type": type("integer"), "format": "int64", "minimum": least.json,
                "maximum": most == .max ? .null : most.json,
            ]
        case .list(let item):
            json = ["type": type("array"), "items": self.schema(item, isRequest: isRequest)]
        case .texts: json = ["type": type("object"), "additionalProperties": ["type": "string"]]
        case .either(let forms):
            var usual = forms[0]
            usual.isNullable = schema.isNullable
            json = self.schema(usual, isRequest: isRequest)
        case .map: json = ["type": type("object"), "additionalProperties": true]
        case .document(let name, let members):
            let link = self.component(name, members, isRequest: isRequest)
            json = schema.isNullable ? ["anyOf": .list([link, ["type": "null"]])] : link
        }
        guard case .object(let members) = json else { unreachable("a schema is an object") }
        let description = JSON.Member(name: "description", value: Self.prose(about))
        return Self.withoutNulls(.object(members + [description]))
    }

    /// Lists a document among the components, and returns the reference to it.
    private mutating func component(
        _ name: String, _ members: [Schema.Member], isRequest: Bool
    ) -> JSON {
        let properties = members.map { member in
            var schema = member.schema
            // An answer leaves such a member out, where a request may also give null.
            let takesNull = isRequest ? member.presence != .required : member.presence != .optional
            schema.isNullable = schema.isNullable && takesNull
            let json = self.schema(schema, isRequest: isRequest, about: member.about)
            return JSON.Member(name: member.name, value: json)
        }
        let required = members.filter {
            isRequest ? $0.presence == .required : $0.presence != .optional
        }
        let json = Self.withoutNulls([
            "type": "object", "properties": .object(properties),
            "required": required.isEmpty ? .null : .list(required.map { .text($0.name) }),
            "additionalProperties": isRequest ? .flag(false) : .null,
        ])
        let title = Schema.title(name, isRequest: isRequest)
        if let known = self.components.first(where: { $0.name == title }) {
            invariant(known.value == json, "documents of different forms have different names")
        } else {
            self.components.append(JSON.Member(name: title, value: json))
        }
        return ["$ref": .text("#/components/schemas/\(title)")]
    }

    /// Markdown without its links, which lead into the manual; null if there is no text.
    private static func prose(_ markdown: String) -> JSON {
        var (text, rest) = ("", markdown[...])
        while let middle = rest.firstRange(of: "]("),
            let start = rest[..<middle.lowerBound].lastIndex(of: "["),
            let end = rest[middle.upperBound...].firstIndex(of: ")")
        {
            text += rest[..<start] + rest[start..<middle.lowerBound].dropFirst()
            rest = rest[end...].dropFirst()
        }
        return markdown.isEmpty ? .null : .text(text + rest)
    }

    private static func withoutNulls(_ object: JSON) -> JSON {
        guard case .object(let members) = object else { return object }
        return .object(members.filter { !$0.value.isNull })
    }
}

extension Declaration {
    fileprivate var takesAccountField: Bool {
        self.isForAccounts && self.permission.audience != .anybody
    }

    /// The header fields that the server reads before it calls the handler.
    fileprivate var commonHeaders: [Header] {
        let account = Header(
            API.accountField, "The account for which a platform's key acts, like `?account=NAME`.")
        let progress = Header(
            ProgressDocument.requestField,
            """
            With `true`, a request that takes more than a second returns lines of progress, of the \
            type `\(ProgressDocument.mediaType)`. You must then read the raw response.
            """)
        return (self.takesAccountField ? [account] : []) + (self.reportsProgress ? [progress] : [])
    }
}
