// AllRoutes.swift - everything that the admin port serves, in the order of the manual.

package import Operations

extension RouteList<OperatorService> {
    package static var all: RouteList<OperatorService> {
        var routes = Self()
        routes.addHealth()
        routes.addMessages()
        routes.addSchedules()
        routes.addHistory()
        routes.addSearch()
        routes.addStats()
        routes.addAnnotations()
        routes.addWebhooks()
        routes.addQueue()
        routes.addSiteList()
        routes.addSites()
        routes.addRouteCheck()
        routes.addAccounts()
        routes.addSuppressions()
        routes.addReports()
        routes.addDomains()
        routes.addUsers()
        routes.addCluster()
        routes.addProblems()
        routes.addJoinTokens()
        routes.addConfig()
        routes.addKeys()
        routes.addAudit()
        routes.addRecovery()
        routes.addSeal()
        routes.addDescription()
        routes.addPage()
        return routes
    }

    /// What `api.listen` serves.
    package static var forApplications: RouteList<OperatorService> {
        var routes = Self.all.forAccounts
        routes.addSES()
        routes.addUnsubscribe()
        routes.addPageForAccounts()
        return routes
    }
}
