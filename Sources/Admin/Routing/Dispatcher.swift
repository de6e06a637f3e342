// Dispatcher.swift - builds Hummingbird's router from a list of routes.
//
// Gives     each route behind the authentication for its permission; errors as `posthouse.error/1`.
// Standard  RFC 9110 §15.5.6 (405 and Allow), §9.3.2 (HEAD).

import AdminAPI
import Cluster
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
import Operations
import Primitives
import Synchronization

struct Dispatcher<Node: AdminNode>: RouterMiddleware {
    let node: Node
    let list: RouteList<Node>
    let port: PortState

    func makeResponder() -> RouterResponder<CallContext> {
        let router = Router(context: CallContext.self)
        router.add(middleware: self)
        for route in self.list.routes {
            let declaration = route.declaration
            guard let method = HTTPRequest.Method(declaration.method.rawValue) else {
                unreachable("the declared methods are tokens")
            }
            router.group()
                .add(
                    middleware: Authentication(
                        permission: declaration.permission, node: self.node, port: self.port)
                )
                .on(RouterPath(declaration.path), method: method) { request, context in
                    await self.respond(to: request, context, by: route)
                }
        }
        return router.buildResponder()
    }

    /// Surrounds every request, also one that no route takes.
    func handle(
        _ request: Request, context: CallContext,
        next: (Request, CallContext) async throws -> Response
    ) async throws -> Response {
        let response: Response
        do {
            response = try await next(request, context)
        } catch let error as HTTPError where error.status == .notFound {
            response = try await self.refuseUnrouted(request, context)
        }
        return request.method == .head ? response.createHeadResponse() : response
    }

    private func respond(
        to request: Request, _ context: CallContext, by route: RouteList<Node>.Route
    ) async -> Response {
        let call = Call(
            node: self.node, port: self.port, rules: self.port.rules.withLock { $0 },
            request: request, context: context, endpoint: route.declaration,
            debt: route.declaration.isAudited ? AuditDebt() : nil)
        do {
            defer { self.port.clients.endUpload(on: context.channel) }
            let response = try await route.respond(call)
            await call.settleAudit(after: nil)
            return call.guarded(response)
        } catch let error as any APIErrorConvertible {
            await call.settleAudit(after: error.apiError.code)
            return await self.refuse(error.apiError, context.caller)
        } catch {
            self.port.logger.error(
                "an HTTP request has failed",
                metadata: ["endpoint": "\(context.endpointPath ?? "-")", "error": "\(error)"])
            await call.settleAudit(after: .internalError)
            let fault = APIError(.internalError, "the request has failed; see the node's log")
            return await self.refuse(fault, context.caller)
        }
    }

    private func refuse(_ error: APIError, _ caller: Caller) async -> Response {
        // Under overload, a refusal must not wait for the node.
        let namesLeader =
            error.code != .busy && error.code != .unauthorized && caller.credential != .none
        return Response(error, leader: namesLeader ? await self.node.status().leader : nil)
    }

    /// 405 if the path takes other methods, else 404. Strangers are told neither.
    private func refuseUnrouted(_ request: Request, _ context: CallContext) async throws -> Response
    {
        let path = request.uri.path
        let others = self.list.declarations.filter { $0.matches(path: path) }
        let methods = others.map(\.method.rawValue).joined(separator: ", ")
        let permission = others.map(\.permission).first { $0.audience != .anybody }
        let guarded = Authentication(
            permission: permission ?? .readCluster, node: self.node, port: self.port)
        return try await guarded.handle(request, context: context) { _, context in
            guard !others.isEmpty else {
                let error = APIError(.noSuchPath, "no \(request.method.rawValue) \(path) here")
                return await self.refuse(error, context.caller)
            }
            let error = APIError(.wrongMethod, "\(path) takes \(methods)")
            var response = await self.refuse(error, context.caller)
            response.headers[.allow] = methods
            return response
        }
    }
}
