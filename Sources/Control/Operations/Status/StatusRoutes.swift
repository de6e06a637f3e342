// StatusRoutes.swift - health checks, metrics, the cluster's status, problems and annotations.

import API
package import Cluster
package import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore

/// What these routes need of `StatusService`. They take `any`, so that tests need no node.
package protocol StatusServing: AnyObject, Sendable {
    var readiness: Readiness { get }
    func status() async -> ClusterStatus
}

extension RouteList<any StatusServing> {
    package static var health: Self {
        var routes = Self()
        for method in [Declaration.Method.get, .head] {
            routes.add(API.liveness(method), streaming: { _, _, _ in ResponseBody(text: "ok\n") })
            routes.add(
                API.readiness(method),
                responding: { service, call, _ in service.readinessResponse(call) })
        }
        routes.add(API.metrics, streaming: { _, call, _ in ResponseBody(text: call.metrics.text) })
        return routes
    }

    package static var clusterStatus: Self {
        var routes = Self()
        routes.add(API.clusterStatus) { service, _, _ in await service.status().document }
        return routes
    }
}

extension StatusServing {
    fileprivate func readinessResponse(_ call: Call) -> Response {
        let (status, word): (HTTPResponse.Status, String) =
            switch self.readiness {
            case .ready: (.ok, "ready")
            case .notReady(let reason):
                (.serviceUnavailable, call.isOnAPIPort ? "unavailable" : reason.rawValue)
            }
        return Response(status, type: PlainText.forms[0].mediaType, ResponseBody(text: word + "\n"))
    }
}

extension RouteList<StatusService> {

    package static var problems: Self {
        var routes = Self()
        routes.add(API.problems) { service, _, _ in await service.problems() }
        return routes
    }

    package static var annotations: Self {
        var routes = Self()
        routes.add(API.annotations) { service, _, input in
            try await service.annotations(input.query)
        }
        return routes
    }
}
