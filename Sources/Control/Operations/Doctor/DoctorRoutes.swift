// DoctorRoutes.swift - runs all checks.

import API
package import HTTPServer

extension RouteList<DoctorService> {
    package static var doctor: Self {
        var routes = Self()
        routes.add(API.doctor) { service, call, _ in
            // `check route` needs this permission too.
            try await service.run(mayRepeatLogins: call.caller.role?.has(.operateCluster) == true)
        }
        return routes
    }
}
