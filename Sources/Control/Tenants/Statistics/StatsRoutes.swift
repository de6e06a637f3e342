// StatsRoutes.swift - shows the statistics, as JSON or CSV.

import API
package import HTTPServer
import HTTPTypes
import HummingbirdCore
import NIOCore

extension RouteList<StatsService> {
    package static var stats: Self {
        var routes = Self()
        routes.add(
            API.showStats,
            responding: { service, call, input in
                var query = input.query
                query.account = try call.account(named: query.account)
                guard [nil, "json", "csv"].contains(query.format) else {
                    throw APIError.invalid("format takes json or csv")
                }
                let answer = try await service.statistics(query, isConfined: call.account != nil)
                guard query.format == "csv" else { return Response(json: answer) }
                let body = ResponseBody(byteBuffer: ByteBuffer(bytes: answer.csv))
                return Response(.ok, type: StatsAnswer.csvType, body)
            })
        return routes
    }
}
