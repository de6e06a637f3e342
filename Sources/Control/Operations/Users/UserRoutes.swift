// UserRoutes.swift - lists and changes the users who sign in over SMTP.

import API
package import HTTPServer
import Logging

extension RouteList<UserService> {
    package static var users: Self {
        var routes = Self()
        routes.add(API.listUsers) { service, _, input in try await service.listUsers(input.query) }
        routes.add(API.putUser) { service, call, input in
            let name = input.parameters.name
            return try await call.audit("password of a user set", ["user": "\(name)"]) {
                try await service.putUser(name, input.body, audit: $0)
            }
        }
        routes.add(API.removeUser) { service, call, input in
            let name = input.parameters.name
            return try await call.audit("user removed", ["user": "\(name)"]) {
                try await service.removeUser(name, audit: $0)
            }
        }
        return routes
    }
}
