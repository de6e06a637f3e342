// ConfigEndpoints.swift - the endpoints that show and change the settings that the cluster keeps.

extension API {
    package static let showConfig = HTTPEndpoint(
        .get, "/v1/config", name: "showConfig", topic: "Settings", permission: .readCluster,
        summary: "Shows a version of the cluster's settings, without secrets.",
        query: ConfigChoice.self, answer: ConfigDocument.self,
        errors: [.noSuchVersion, .conflict] + .ofReading)

    package static let effectiveConfig = HTTPEndpoint(
        .get, "/v1/config/effective", name: "showEffectiveConfig", topic: "Settings",
        permission: .readCluster,
        summary: "Shows each value that this node has applied, and where it comes from.",
        answer: EffectiveConfigDocument.self, errors: [])

    package static let configHistory = HTTPEndpoint(
        .get, "/v1/config/history", name: "listConfigVersions", topic: "Settings",
        permission: .readCluster, summary: "Lists the versions of the cluster's settings.",
        answer: ConfigHistoryDocument.self, errors: [.conflict] + .ofReading)

    package static let configChanges = HTTPEndpoint(
        .get, "/v1/config/changes", name: "compareConfigVersions", topic: "Settings",
        permission: .readCluster,
        summary: "Shows what differs between two versions of the settings, without secrets.",
        query: ConfigComparison.self, answer: ConfigDifferenceDocument.self,
        errors: [.noSuchVersion, .conflict] + .ofReading)

    package static let exportConfig = HTTPEndpoint(
        .post, "/v1/config/export", name: "exportConfig", topic: "Settings",
        permission: .administer,
        summary: "Gives a version of the cluster's settings with its files and secrets.",
        request: ConfigChoice.self, answer: ConfigDocument.self,
        errors: [.noSuchVersion] + .ofChanging, details: "Each export is audited.")

    package static let applyConfig = HTTPEndpoint(
        .post, "/v1/config/apply", name: "applyConfig", topic: "Settings", permission: .administer,
        summary: "Stores a new version of the cluster's settings.",
        request: ConfigApplyRequest.self, answer: ConfigChangeDocument.self,
        errors: [.badSettings] + .ofChanging,
        details: "Every reachable node checks the version first. "
            + "The answer comes when they have applied it. Without `base`, a text whose heading "
            + "from `config show` names an earlier version gets 409 if the settings have changed "
            + "since.")

    package static let rollbackConfig = HTTPEndpoint(
        .post, "/v1/config/rollback", name: "rollBackConfig", topic: "Settings",
        permission: .administer, summary: "Stores the commands' part of an earlier version again.",
        request: ConfigRollbackRequest.self, answer: ConfigChangeDocument.self,
        errors: [.noSuchVersion, .badSettings, .restoresAccess] + .ofChanging,
        details: "A certificate or secret file that was renewed since keeps its newer content, "
            + "unless `force` is true, or the rollback undoes only that renewal.")

    package static let submitConfig = HTTPEndpoint(
        .post, "/v1/config/submit", name: "submitConfig", topic: "Settings",
        permission: .administer,
        summary: "Makes this node the source, whose files apply on all nodes.",
        request: ConfigSubmitRequest.self, answer: ConfigChangeDocument.self,
        errors: [.badSettings] + .ofChanging,
        details: "The node's files replace all settings and DKIM keys that files have provided. If "
            + "the node has no such files, the request needs `force`.")

    package static let adoptConfig = HTTPEndpoint(
        .post, "/v1/config/adopt", name: "adoptConfig", topic: "Settings", permission: .administer,
        summary: "Hands the settings, users and DKIM keys of the files over to the commands.",
        request: ConfigAdoptRequest.self, answer: ConfigChangeDocument.self,
        errors: [.badSettings] + .ofChanging,
        details: "After a failure, repeat the request: it does what is left.")
}

extension ErrorCode {
    package static let noSuchVersion = Self(
        "no_such_version", 404, "The cluster keeps no such version of its settings.")
    package static let restoresAccess = Self(
        "restores_access", 409,
        "The rollback would bring back a removed key, user or network, and lacks `restore_access`.")
    package static let badSettings = Self(
        "bad_settings", 422,
        "The settings have faults, or a node refuses them. The reason has one line for each.")
}
