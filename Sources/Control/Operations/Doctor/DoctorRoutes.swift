// DoctorRoutes.swift - runs all checks.

import API
package import HTTPServer

extension RouteList<DoctorService> {
    package static var doctor: Self {
        var routes = Self()
        routes.add(API.doctor) { service, _, _ in try await service.run() }
        return routes
    }
}
