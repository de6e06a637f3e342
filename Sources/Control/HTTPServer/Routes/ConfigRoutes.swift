// ConfigRoutes.swift - shows and changes the settings that the cluster keeps.

import API
import Hummingbird
import Logging
import MailQueue
import Operations
import Primitives
import Settings

extension RouteList<OperatorService> {
    /// Base64 of the largest bundle, and room for the other members.
    private static var applyBytesMax: Int { SettingsBundle.bytesMax / 3 * 4 + (1 << 20) }

    mutating func addConfig() {
        self.add(API.showConfig) { call, input in
            try await call.node.config.show(input.query.version)
        }
        self.add(API.effectiveConfig) { call, _ in try await call.node.config.effective() }
        self.add(API.configHistory) { call, _ in try await call.node.config.history() }
        self.add(API.configChanges) { call, input in
            try await call.node.config.difference(input.query)
        }
        self.add(API.exportConfig) { call, input in
            let document = try await call.node.config.export(input.body.version)
            await call.audit("settings exported with secrets", ["version": "\(document.version)"])
            return document
        }
        self.add(
            API.applyConfig,
            responding: { call, _ in
                let body = try ConfigApplyRequest(
                    request: await call.json(limit: Self.applyBytesMax))
                let bundle = try SettingsBundle(body)
                return Response(json: try await call.make(.apply(bundle), body.options))
            })
        self.add(API.rollbackConfig) { call, input in
            try await call.make(.rollBack(to: input.body.version), input.body.options)
        }
        self.add(API.adoptConfig) { call, input in
            try await call.make(.adopt(again: input.body.again == true), input.body.options)
        }
    }
}

extension Call<OperatorService> {
    fileprivate func make(
        _ change: ConfigChange, _ options: ConfigChangeOptions
    ) async throws -> ConfigChangeDocument {
        let config = try self.node.config
        let plan = try await config.plan(change, options)
        guard options.dryRun != true, !plan.document.isUnchanged else {
            self.changedNothing()
            return plan.document
        }
        let facts: Logger.Metadata = [
            "change": "\(plan.summary)", "base": "\(plan.document.base)",
            "forced": "\(options.force == true)",
        ]
        try await self.audit("settings changed by an operator", facts) { row in
            try await config.store(plan, by: await self.caller.name, audit: row)
        }
        return await config.outcome(of: plan)
    }
}

extension SettingsBundle {
    fileprivate init(_ request: ConfigApplyRequest) throws(APIError) {
        switch (request.text, request.bundle) {
        case (let text?, nil):
            var files: [String: [UInt8]] = [:]
            for file in request.files ?? [] {
                guard let bytes = Base64.decode(file.content.utf8) else {
                    throw .invalid("the content of \(file.name.debugDescription) is not Base64")
                }
                guard files.updateValue(bytes, forKey: file.name) == nil else {
                    throw .invalid("the file \(file.name.debugDescription) appears twice")
                }
            }
            self.init(text: text, files: files)
        case (nil, let packed?) where request.files == nil:
            guard let bytes = Base64.decode(packed.utf8) else {
                throw .invalid("bundle is not Base64")
            }
            do {
                try self.init(encoded: bytes)
            } catch {
                throw .invalid("bundle cannot be read (\(error)); use the nodes' release")
            }
        case _: throw .invalid("give either text, with its files, or bundle")
        }
    }
}
