// ConfigRoutes.swift - shows and changes the settings that the cluster keeps.

import API
import Cluster
package import HTTPServer
import Hummingbird
import HummingbirdCore
import Logging
import NodeAPI
import Primitives
import Settings
import SettingsFiles

extension RouteList<ConfigService> {
    /// Base64 of the largest bundle, and room for the other members.
    private static var applyBytesMax: Int { SettingsBundle.bytesMax / 3 * 4 + (1 << 20) }

    package static var config: Self {
        var routes = Self()
        routes.add(API.showConfig) { service, call, input in
            try await service.show(input.query.version, seesSecrets: await call.has(.administer))
        }
        routes.add(API.effectiveConfig) { service, call, _ in
            await service.effective(seesSecrets: await call.has(.administer))
        }
        routes.add(API.configHistory) { service, _, _ in try await service.history() }
        routes.add(API.configChanges) { service, call, input in
            try await service.difference(input.query, seesSecrets: await call.has(.administer))
        }
        routes.add(API.exportConfig) { service, call, input in
            let document = try await service.export(input.body.version)
            await call.audit("settings exported with secrets", ["version": "\(document.version)"])
            return document
        }
        routes.add(
            API.applyConfig,
            responding: { service, call, _ in
                let body = try ConfigApplyRequest(
                    request: await call.json(limit: Self.applyBytesMax))
                let bundle = try SettingsBundle(body)
                let change: ConfigChange =
                    body.isRefresh == true ? .refresh(bundle) : .apply(bundle)
                return Response(json: try await service.apply(call, change, body.options))
            })
        routes.add(API.rollbackConfig) { service, call, input in
            try await service.rollBack(call, input.body)
        }
        routes.add(API.adoptConfig) { service, call, input in
            try await service.adopt(call, again: input.body.again == true, input.body.options)
        }
        routes.add(API.submitConfig) { service, call, input in
            try await service.submit(call, input.body.options)
        }
        return routes
    }
}

extension ConfigService {
    /// Several machines may apply the same file at once, and all of them succeed.
    fileprivate func apply(
        _ call: Call, _ change: ConfigChange, _ options: ConfigChangeOptions
    ) async throws -> ConfigChangeDocument {
        do {
            return try await self.make(call, change, options)
        } catch NodeError.conflict(let reason) {
            var anew = options
            anew.base = nil
            // Any other result leaves the conflict as the answer.
            guard let plan = try? await self.plan(change, anew, by: call.caller.keyID),
                plan.document.isUnchanged
            else { throw NodeError.conflict(reason) }
            call.changedNothing()
            var document = await self.outcome(of: plan)
            document.isStored = false
            return document
        }
    }

    fileprivate func rollBack(_ call: Call, _ request: ConfigRollbackRequest) async throws
        -> ConfigChangeDocument
    {
        try Self.refuseDev(call)
        let options = request.options
        let change = ConfigChange.rollBack(to: request.version, isExact: options.force == true)
        let plan = try await self.plan(change, options, by: call.caller.keyID)
        let restored = plan.document.restoredAccess
        guard restored.isEmpty || options.dryRun == true || request.restoresAccess == true else {
            let lines =
                ["this rollback would restore access that has ended:"] + restored
                + ["Nothing was stored. To agree, add restore_access (--restore-access)."]
            throw APIError(.restoresAccess, lines.joined(separator: "\n"))
        }
        return try await self.carryOut(plan, call, options)
    }

    fileprivate func submit(_ call: Call, _ options: ConfigChangeOptions) async throws
        -> ConfigChangeDocument
    {
        try await self.withFiles(call) { files in
            var plan = try await self.plan(
                .submit(files.submission), options, by: call.caller.keyID)
            try await files.claim(in: &plan, isForced: options.force == true)
            let document = try await self.carryOut(plan, call, options)
            if options.dryRun != true { try await self.submitter.note(submitted: files) }
            return document
        }
    }

    fileprivate func adopt(_ call: Call, again: Bool, _ options: ConfigChangeOptions) async throws
        -> ConfigChangeDocument
    {
        try await self.withFiles(call) { files in
            let submits = try await files.decidesAlone()
            await self.submitter.review()
            let change = ConfigChange.adopt(files.submission, again: again, submits: submits)
            let document = try await self.make(call, change, options)
            if options.dryRun != true { await self.submitter.note(adopted: files) }
            return document
        }
    }

    /// Reads and checks this node's files. No review of an earlier reading interrupts the job.
    private func withFiles(
        _ call: Call, _ job: @escaping @Sendable (FileReview) async throws -> ConfigChangeDocument
    ) async throws -> ConfigChangeDocument {
        try Self.refuseDev(call)
        do {
            let files = try await self.submitter.read()
            try await self.node.awaitCurrentState()
            if let present = try await self.versions().last.map(self.present)?.bundle {
                try await AdoptableUsers(self).refuseEdits(in: files.submission, since: present)
            }
            return try await self.submitter.inTurn { try await job(files) }
        } catch let refusal as SettingsRefusal {
            throw APIError(.badSettings, refusal.description)
        } catch let faults as SettingsFaults {
            throw APIError(.badSettings, faults.description)
        }
    }

    private static func refuseDev(_ call: Call) throws(APIError) {
        guard call.rules.isDev else { return }
        throw APIError(.forbidden, "posthouse dev takes no settings, so that no mail can leave")
    }

    fileprivate func make(
        _ call: Call, _ change: ConfigChange, _ options: ConfigChangeOptions
    ) async throws -> ConfigChangeDocument {
        try Self.refuseDev(call)
        let plan = try await self.plan(change, options, by: call.caller.keyID)
        return try await self.carryOut(plan, call, options)
    }

    private func carryOut(_ plan: ConfigPlan, _ call: Call, _ options: ConfigChangeOptions)
        async throws -> ConfigChangeDocument
    {
        guard options.dryRun != true, !plan.document.isUnchanged else {
            call.changedNothing()
            return plan.document
        }
        var facts: Logger.Metadata = [
            "change": "\(plan.summary)", "base": "\(plan.document.base)",
            "forced": "\(options.force == true)",
        ]
        let restored = SettingsStatus.list(plan.document.restoredAccess)
        facts["restored"] = restored.nilIfEmpty.map { .string($0) }
        try await call.audit("settings changed by an operator", facts) { row in
            try await self.store(plan, by: await call.caller.name, audit: row)
        }
        return await self.outcome(of: plan)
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
            let plain = SavedText.readLeniently(Array(text.utf8))
            self.init(text: plain, files: files)
            self.written = plain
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
