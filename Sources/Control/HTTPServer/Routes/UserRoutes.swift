// UserRoutes.swift - lists and changes the users who sign in over SMTP.

import API
import Logging
import Operations

extension RouteList<OperatorService> {
    mutating func addUsers() {
        self.add(API.listUsers) { call, input in try await call.node.listUsers(input.query) }
        self.add(API.putUser) { call, input in
            let name = input.parameters.name
            return try await call.audit("password of a user set", ["user": "\(name)"]) {
                try await call.node.putUser(name, input.body, audit: $0)
            }
        }
        self.add(API.removeUser) { call, input in
            let name = input.parameters.name
            return try await call.audit("user removed", ["user": "\(name)"]) {
                try await call.node.removeUser(name, audit: $0)
            }
        }
    }
}
