// HTTPEndpoint.swift - the one declaration of an endpoint.
//
// Gives     what the router, the authentication, the command's client, OpenAPI and the manual need.
// See       Docs/Contributing.md, "Add an endpoint"; Docs/Internals/Access.md#endpoints.
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

import Primitives

/// All endpoints are static members of this type. Each file extends it with its own.
package enum API {}

/// What an endpoint is, apart from its Swift types.
package struct Declaration: Sendable {
    package enum Method: String, Sendable {
        case get = "GET"
        case head = "HEAD"
        case post = "POST"
        case put = "PUT"
        case patch = "PATCH"
        case delete = "DELETE"
    }

    /// A header field of a request, which the handler reads.
    package struct Header: Sendable {
        package let name: String
        package let about: String

        package init(_ name: String, _ about: String) { (self.name, self.about) = (name, about) }
    }

    package let method: Method
    /// A parameter is a whole segment in braces: `/v1/queue/{id}`.
    package let path: String
    /// OpenAPI's `operationId`. Generated clients name their methods by it, so it never changes.
    package let name: String
    /// The manual's section, and OpenAPI's tag.
    package let topic: String
    package let permission: Permission
    /// Served on `api.listen`, and to accounts' keys. Its handler must obey `call.account`.
    package let isForAccounts: Bool
    /// Served to platforms' keys whatever its permission. Its handler must obey `caller.platform`.
    package let isForPlatforms: Bool
    /// A platform may leave the account out. The handler must then obey `call.wholePlatform`.
    package let spansAccounts: Bool
    package let testKeys: TestKeyAccess
    package let summary: String
    /// Markdown. Links are relative to Docs/Reference.
    package let details: String
    package let parameters: [Schema.Member]
    package let query: [Schema.Member]
    package let headers: [Header]
    package let request: [ContentForm]
    package let requestMayBeLeftOut: Bool
    package let answer: [ContentForm]
    /// Those that come with `answer`; the first is the usual one.
    package let statuses: [Int]
    /// Those of the handler first, then those that the server adds.
    package let errors: [ErrorCode]
    /// Where it is declared, so that a test can find a declaration that nothing serves.
    package let source: (file: String, line: Int)
    /// Whether the parameters of a path have the declared types.
    let takes: @Sendable ([Parameter]) -> Bool

    /// `GET /v1/queue/{id}`.
    package var title: String { "\(self.method.rawValue) \(self.path)" }

    /// Whether a request's path is this endpoint's, whatever its method.
    package func matches(path: String) -> Bool {
        let (declared, given) = (self.path.split(separator: "/"), path.split(separator: "/"))
        guard declared.count == given.count else { return false }
        var parameters: [Parameter] = []
        for (segment, text) in zip(declared, given) {
            if let name = Self.parameter(in: segment) {
                parameters.append((name, percentDecoded(text)))
            } else if segment != text {
                return false
            }
        }
        return self.takes(parameters)
    }

    /// Nil if the segment is a constant.
    static func parameter(in segment: Substring) -> String? {
        segment.hasPrefix("{") ? String(segment.dropFirst().dropLast()) : nil
    }
}

package struct HTTPEndpoint<
    Parameters: Document, Query: Document, Request: Content, Answer: Content
>: Sendable {
    package let declaration: Declaration

    /// - Parameters:
    ///   - permission: has no default, so that no endpoint can be declared without one.
    ///   - parameters: those in the path.
    ///   - errors: those of the handler. Of an endpoint with parameters, the first with status 404
    ///     also answers a path whose parameter cannot be read.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package init(
        _ method: Declaration.Method, _ path: String, name: String, topic: String,
        permission: Permission, isForAccounts: Bool = false, isForPlatforms: Bool = false,
        spansAccounts: Bool = false, testKeys: TestKeyAccess = .closed, summary: String,
        parameters: Parameters.Type = Nothing.self,
        query: Query.Type = Nothing.self, headers: [Declaration.Header] = [],
        request: Request.Type = Nothing.self, answer: Answer.Type, statuses: [Int] = [200],
        errors: [ErrorCode], details: String = "", file: String = #fileID, line: Int = #line
    ) {
        let named = path.split(separator: "/").compactMap(Declaration.parameter)
        invariant(
            named == Parameters.schema.members.map(\.name),
            "the path names the members of its parameters, in their order")
        invariant(
            !isForAccounts || Role.manage.has(permission), "an account can have the permission")
        var all = errors
        if !named.isEmpty, !errors.contains(where: { $0.status == 404 }) { all += [.noSuchPath] }
        if Query.queryStyle != .ignored { all += [.invalid] }
        if !Request.forms.isEmpty { all += [.invalid, .tooLarge, .busy] }
        if permission.audience != .anybody {
            all += [.invalid, .unauthorized, .forbidden, .noQuorum, .busy]
        }
        self.declaration = Declaration(
            method: method, path: path, name: name, topic: topic, permission: permission,
            isForAccounts: isForAccounts, isForPlatforms: isForPlatforms,
            spansAccounts: spansAccounts, testKeys: testKeys,
            summary: summary, details: details, parameters: Parameters.schema.members,
            query: Query.schema.members, headers: headers, request: Request.forms,
            requestMayBeLeftOut: Request.mayBeLeftOut,
            answer: Answer.forms, statuses: statuses, errors: all.withoutDuplicates,
            source: (file, line), takes: Parameters.accepts)
    }

    /// The path and the query of a request.
    package func target(_ parameters: Parameters, _ query: Query) -> String {
        let values = parameters.parameters
        let segments = self.declaration.path.split(separator: "/").map { segment in
            guard let name = Declaration.parameter(in: segment) else { return String(segment) }
            return percentEncoded(values.first { $0.name == name }?.value ?? "")
        }
        let pairs = query.parameters.map { "\($0.name)=\(percentEncoded($0.value))" }
        return "/" + segments.joined(separator: "/") + (pairs.isEmpty ? "" : "?")
            + pairs.joined(separator: "&")
    }

    /// Reads the parameters of the path, as the router has cut them out.
    package func parameters(_ segments: [Parameter]) throws(APIError) -> Parameters {
        do {
            return try Parameters(query: segments.map { ($0.name, percentDecoded($0.value[...])) })
        } catch {
            let code = self.declaration.errors.first { $0.status == 404 }
            throw APIError(code ?? .noSuchPath, error.reason)
        }
    }
}
