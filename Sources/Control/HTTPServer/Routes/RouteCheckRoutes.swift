// RouteCheckRoutes.swift - tries a route of the mail.

import API
import Logging
import Operations

extension RouteList<OperatorService> {
    mutating func addRouteCheck() {
        self.add(API.checkRoute) { call, input in
            let answer = try await call.node.checkRoute(input.body)
            await call.audit(
                "route checked", ["to": "\(input.body.to)", "works": "\(answer.works)"])
            return answer
        }
    }
}
