// HealthRoutes.swift - health checks, metrics, and the description of the port.

import API
import Cluster
import HTTPTypes
import Hummingbird
import HummingbirdCore

extension RouteList where Node: AdminNode {
    mutating func addHealth() {
        for method in [Declaration.Method.get, .head] {
            self.add(API.liveness(method), streaming: { _, _ in ResponseBody(text: "ok\n") })
            self.add(API.readiness(method), responding: { call, _ in call.readiness() })
        }
        self.add(API.metrics, streaming: { call, _ in ResponseBody(text: call.port.metrics.text) })
    }

    mutating func addDescription() {
        self.add(API.openAPI, streaming: { call, _ in ResponseBody(byteBuffer: call.port.openAPI) })
    }
}

extension Call where Node: AdminNode {
    fileprivate func readiness() -> Response {
        let (status, word): (HTTPResponse.Status, String) =
            switch self.node.readiness {
            case .ready: (.ok, "ready")
            case .notReady(let reason):
                (.serviceUnavailable, self.isOnAPIPort ? "unavailable" : reason.rawValue)
            }
        return Response(status, type: PlainText.forms[0].mediaType, ResponseBody(text: word + "\n"))
    }
}
