// RouteList.swift - declared endpoints, each with its handler.
//
// Gives     a handler the parameters, query and body that its endpoint declares, read and checked.
// See       AllRoutes; Docs/Contributing.md, "Add an endpoint".

package import API
import HTTPTypes
import Hummingbird
import HummingbirdCore
import NIOCore
import Primitives

struct Input<Parameters: Document, Query: Document, Body: Document>: Sendable {
    let parameters: Parameters
    let query: Query
    let body: Body
}

package struct RouteList<Node: AdminNode>: Sendable {
    struct Route: Sendable {
        let declaration: Declaration
        var dialect: Dialect<Node>?
        let respond: @Sendable (Call<Node>) async throws -> Response
    }

    typealias Handler<Parameters: Document, Query: Document, Body: Document, Answer> =
        @Sendable (Call<Node>, Input<Parameters, Query, Body>) async throws -> Answer

    var routes: [Route] = []

    package var declarations: [Declaration] { self.routes.map(\.declaration) }

    /// Our own endpoints on `api.listen`.
    package var forAccounts: Self { Self(routes: self.routes.filter(\.declaration.isForAccounts)) }

    /// The routes that `adding` adds take their credentials and errors from the dialect.
    mutating func add(in dialect: Dialect<Node>, _ adding: (inout Self) -> Void) {
        let first = self.routes.count
        adding(&self)
        for index in first..<self.routes.count { self.routes[index].dialect = dialect }
    }

    /// The usual handler: it returns the declared document.
    mutating func add<Parameters, Query, Body: Document, Answer: Document>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        _ handler: @escaping Handler<Parameters, Query, Body, Answer>
    ) {
        self.add(endpoint, streaming: { ResponseBody(json: try await handler($0, $1)) })
    }

    /// For an answer that is no document, or too large to be held in memory.
    mutating func add<Parameters, Query, Body: Document, Answer>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        streaming handler: @escaping Handler<Parameters, Query, Body, ResponseBody>
    ) {
        let declaration = endpoint.declaration
        let status = HTTPResponse.Status(code: declaration.statuses[0])
        self.add(
            endpoint,
            responding: { call, head in
                if Query.queryStyle == .ignored { try call.refuseInQuery(membersOf: Body.schema) }
                let body =
                    declaration.request.isEmpty
                    ? Body() : try Body(request: await call.json(mayBeLeftOut: Body.mayBeLeftOut))
                let input = Input(parameters: head.parameters, query: head.query, body: body)
                return Response(
                    status, type: declaration.answer[0].mediaType, try await handler(call, input))
            })
    }

    /// For a handler that reads the body itself, or chooses the status or header fields.
    mutating func add<Parameters, Query, Body, Answer>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Answer>,
        responding handler: @escaping Handler<Parameters, Query, Nothing, Response>
    ) {
        let route = Route(declaration: endpoint.declaration) { call in
            let input = Input(
                parameters: try endpoint.parameters(call.pathParameters),
                query: try Query(query: call.queryParameters), body: Nothing())
            return try await handler(call, input)
        }
        self.routes.append(route)
    }
}

extension Call {
    /// An ignored query may hold anything but a part of the request, such as `dry_run` or a filter.
    fileprivate func refuseInQuery(membersOf body: Schema) throws(APIError) {
        let names = self.queryParameters.map(\.name)
        for member in body.members.flatMap({ [$0] + $0.schema.members })
        where names.contains(member.name) {
            throw .invalid("\(member.name) belongs in the body, not in the query")
        }
        // A misspelt `dry_run` must not let the action happen.
        if let name = names.first, body.members.contains(where: { $0.name == "dry_run" }) {
            throw .invalid("unknown parameter \(name); this endpoint takes none")
        }
    }
}

extension Response {
    init(_ status: HTTPResponse.Status, type: String, _ body: ResponseBody) {
        self.init(
            status: status, headers: [.contentType: type, .cacheControl: "no-store"], body: body)
    }

    init(json document: some Document, status: HTTPResponse.Status = .ok) {
        self.init(status, type: "application/json", ResponseBody(json: document))
    }

    /// - Parameter leader: nil for a caller who may learn nothing about the cluster.
    init(_ error: APIError, leader: NodeName?) {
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
    init(json document: some Document) {
        self.init(byteBuffer: ByteBuffer(bytes: document.json.bytes + [10]))
    }

    init(text: String) { self.init(byteBuffer: ByteBuffer(string: text)) }
}
