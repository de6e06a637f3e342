// RouteList.swift - declared endpoints, each with its handler.
//
// Gives     a handler its service, and the parameters, query and body that its endpoint declares.
// Why       a list exists before any service does, so the reference is printed without a node.
// Never     inlinable: every endpoint would get its own copy of this code.
// See       AllRoutes; Docs/Contributing.md, "Add an endpoint".

package import API
package import HTTPTypes
import Hummingbird
package import HummingbirdCore
import NIOCore
package import Primitives

package struct Input<Parameters: Document, Query: Document, Body: Document>: Sendable {
    package let parameters: Parameters
    package let query: Query
    package let body: Body
}

/// An endpoint whose handler has its service. Only a `RouteList` makes one.
package struct HTTPRoute: Sendable {
    let declaration: Declaration
    var dialect: Dialect?
    let respond: @Sendable (Call) async throws -> Response
}

package struct RouteList<Service: Sendable>: Sendable {
    package typealias Handler<Parameters: Document, Query: Document, Body: Document, Answer> =
        @Sendable (Service, Call, Input<Parameters, Query, Body>) async throws -> Answer

    private struct Entry: Sendable {
        let declaration: Declaration
        let route: @Sendable (Service) -> HTTPRoute
    }

    private var entries: [Entry] = []

    package init() {}

    private init(_ entries: [Entry]) { self.entries = entries }

    // MARK: Adding endpoints.

    /// The usual handler: it returns the declared document.
    package mutating func add<Parameters, Query, Body: Document, Answer: Document>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        _ handler: @escaping Handler<Parameters, Query, Body, Answer>
    ) {
        self.add(endpoint, streaming: { ResponseBody(json: try await handler($0, $1, $2)) })
    }

    /// For an answer that is no document, or too large to be held in memory.
    package mutating func add<Parameters, Query, Body: Document, Answer>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        streaming handler: @escaping Handler<Parameters, Query, Body, ResponseBody>
    ) {
        self.append(endpoint.declaration) { call -> Input<Parameters, Query, Body> in
            let parameters = try endpoint.parameters(call.pathParameters)
            let query = try Query(query: call.queryParameters)
            var body = Body()
            if !call.endpoint.request.isEmpty {
                let json = try await call.json(mayBeLeftOut: Body.mayBeLeftOut)
                body = try Body(request: json)
                try call.refuseNullAccount(in: json)
            }
            return Input(parameters: parameters, query: query, body: body)
        } handler: { service, call, input in
            Response(
                HTTPResponse.Status(code: call.endpoint.statuses[0]),
                type: call.endpoint.answer[0].mediaType, try await handler(service, call, input))
        }
    }

    /// For a handler that reads the body itself, or chooses the status or header fields.
    package mutating func add<Parameters, Query, Body, Answer>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        responding handler: @escaping Handler<Parameters, Query, Nothing, Response>
    ) {
        self.append(
            endpoint.declaration,
            read: { call in
                Input(
                    parameters: try endpoint.parameters(call.pathParameters),
                    query: try Query(query: call.queryParameters), body: Nothing())
            }, handler: handler)
    }

    /// For a handler that reads all of the request itself.
    package mutating func add(
        _ declaration: Declaration,
        _ handler: @escaping @Sendable (Service, Call) async throws -> Response
    ) {
        self.append(declaration) { _ in
            Input(parameters: Nothing(), query: Nothing(), body: Nothing())
        } handler: { service, call, _ in
            try await handler(service, call)
        }
    }

    /// Every route is made here.
    @inline(never)
    private mutating func append<Parameters, Query, Body>(
        _ declaration: Declaration,
        read: @escaping @Sendable (Call) async throws -> Input<Parameters, Query, Body>,
        handler: @escaping Handler<Parameters, Query, Body, Response>
    ) {
        let entry = Entry(declaration: declaration) { service in
            HTTPRoute(declaration: declaration) { call in
                let input = try await read(call)
                try call.checkTestKey(declaration.testKeys, body: input.body)
                return try await call.actingForAccount(body: input.body) {
                    try await handler(service, call, input)
                }
            }
        }
        self.entries.append(entry)
    }

    // MARK: Whole lists.

    package var declarations: [Declaration] { self.entries.map(\.declaration) }

    /// Our own endpoints on `api.listen`.
    package var forAccounts: Self {
        Self(self.entries.filter { $0.declaration.isForAccounts || $0.declaration.isForPlatforms })
    }

    /// Appends a feature's routes.
    ///
    /// - Parameter service: picks the feature's service.
    package mutating func include<Part>(
        _ list: RouteList<Part>, service: @escaping @Sendable (Service) -> Part
    ) {
        for entry in list.entries {
            self.entries.append(Entry(declaration: entry.declaration) { entry.route(service($0)) })
        }
    }

    /// Appends routes that need no service.
    package mutating func include(_ list: RouteList<Void>) { self.include(list) { _ in } }

    /// The same routes, which take their credentials and errors from the dialect.
    package func speaking(_ dialect: @escaping @Sendable (Service) -> Dialect) -> Self {
        let entries = self.entries.map { entry in
            Entry(declaration: entry.declaration) { service in
                var route = entry.route(service)
                route.dialect = dialect(service)
                return route
            }
        }
        return Self(entries)
    }

    package func served(by service: Service) -> [HTTPRoute] {
        self.entries.map { $0.route(service) }
    }
}

extension Response {
    package init(_ status: HTTPResponse.Status, type: String, _ body: ResponseBody) {
        self.init(
            status: status, headers: [.contentType: type, .cacheControl: "no-store"], body: body)
    }

    package init(json document: some Document, status: HTTPResponse.Status = .ok) {
        self.init(status, type: "application/json", ResponseBody(json: document))
    }

    /// - Parameter leader: nil for a caller who may learn nothing about the cluster.
    package init(_ error: APIError, leader: NodeName?) {
        self.init(
            json: ErrorDocument(error, leader: leader),
            status: HTTPResponse.Status(code: error.code.status))
        if self.status == .unauthorized {
            self.headers[.wwwAuthenticate] = "Bearer realm=\"posthouse\""
        }
        if self.status == .serviceUnavailable || self.status == .tooManyRequests {
            self.headers[.retryAfter] = "\((error.retryAfter.inMilliseconds + 999) / 1000)"
        }
    }
}

extension ResponseBody {
    package init(json document: some Document) {
        self.init(byteBuffer: ByteBuffer(bytes: document.json.bytes + [10]))
    }

    package init(text: String) { self.init(byteBuffer: ByteBuffer(string: text)) }
}
