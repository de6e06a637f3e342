// ProblemRoutes.swift - the ranked problems, the list of sites, and the annotations of charts.

import API
import Cluster
import Operations

extension RouteList<OperatorService> {
    mutating func addSiteList() {
        self.add(API.listSites) { call, _ in try await call.node.sites() }
    }

    mutating func addProblems() {
        self.add(API.problems) { call, _ in await call.node.problems() }
    }

    mutating func addAnnotations() {
        self.add(API.annotations) { call, input in try await call.node.annotations(input.query) }
    }
}
