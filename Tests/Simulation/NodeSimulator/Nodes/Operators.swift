// Operators.swift - people who hold, release, retry, bounce and drop mail, who pause and limit
// accounts, and who want nodes drained, promoted, demoted, gone.
//
// Never     more than one node that is to leave, nor what would take the last readable copy along:
//           what has rotted elsewhere no node can know.

import API
import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Replication
import SMTP
import Settings
import Spool
import Tables

/// Touched by whoever has the timeline's turn.
final class Operators {
    private let world: World
    private let truth: Truth
    private let losses: Losses
    private let wantsNodes: Bool
    private var isOver = false

    /// - Parameter wantsNodes: also of nodes, not only of mail.
    init(_ truth: Truth, _ losses: Losses, wantsNodes: Bool) {
        self.world = truth.world
        self.truth = truth
        self.losses = losses
        self.wantsNodes = wantsNodes
    }

    func begin() {
        self.mailLater()
        self.accountLater()
        if self.wantsNodes { self.nodeLater() }
    }

    private func on(_ node: SimulatedNode, _ body: @escaping (Node) -> Void) {
        node.onLoop(body)
    }

    // MARK: Mail.

    private func mailLater() {
        let wait = self.world.magnitude(.milliseconds(500), .seconds(20))
        self.world.timeline.plan(in: wait) {
            guard !self.isOver else { return }
            self.on(self.world.pick(self.truth.nodes)) { self.change(mailOf: $0) }
            self.mailLater()
        }
    }

    private func change(mailOf node: Node) {
        let list = node.look { MailListing.list(QueueFilter(), limit: 20, in: $0.queue).messages }
        guard !list.isEmpty else { return }
        let message = self.world.pick(list)
        if message.sendAt != nil, self.world.chance(300) {
            return node.propose(.withdraw(message.queueID, by: ""))
        }
        let verbs: [QueueAction.Verb] = [
            .retry, .retry, .retry, .retry, .hold, .hold, .release, .release, .bounce, .drop,
        ]
        var action = QueueAction(
            verb: self.world.pick(verbs), deliveries: message.deliveries.map(\.id), reason: "no")
        let first = message.deliveries.first?.indexes ?? []
        if first.count > 1, self.world.chance(500) {
            let half = Array(first.dropFirst(first.count / 2))
            action.parts = [QueueAction.Part(index: 0, recipients: half)]
        }
        node.propose(.admin(action))
    }

    // MARK: Accounts.

    private func accountLater() {
        self.world.timeline.plan(in: self.world.magnitude(.milliseconds(500), .seconds(10))) {
            guard !self.isOver else { return }
            self.on(self.world.pick(self.truth.nodes)) { self.change(accountOn: $0) }
            self.accountLater()
        }
    }

    private func change(accountOn node: Node) {
        let time = WallTime(milliseconds: 1)
        var account = AccountRow(name: self.world.pick(Truth.accountNames), createdAt: time)
        if self.world.chance(300) { account.pause = .init(reason: "", by: "", at: time) }
        if self.world.chance(300) {
            account.options.rate = AccountRate(count: 50, per: .seconds(1))
        }
        account.options.messagesMax = self.world.pick([nil, 2, 20])
        account.options.priority = self.world.pick(Priority.allCases)
        self.put(account, on: node)
    }

    private func put(_ account: AccountRow, on node: Node) {
        let batch = TableBatch(put: account)
        self.truth.tables.proposed.insert(batch)
        node.propose(.change(batch))
    }

    private func freeAccounts(on node: Node) {
        for name in Truth.accountNames {
            guard var account = node.look({ $0.queue.records.activeAccount(named: name) }),
                account.pause != nil || account.options.messagesMax != nil
            else { continue }
            (account.pause, account.options.messagesMax) = (nil, nil)
            self.put(account, on: node)
        }
    }

    // MARK: Nodes.

    private func nodeLater() {
        self.world.timeline.plan(in: self.world.magnitude(.seconds(1), .seconds(15))) {
            guard !self.isOver else { return }
            self.changeNode()
            self.losses.bringBack()
            self.nodeLater()
        }
    }

    private func changeNode() {
        let target = self.world.pick(self.truth.nodes)
        let verbs: [ClusterChange.Verb] = [
            .drain, .undrain, .undrain, .promote, .demote, .remove, .transferLeader,
        ]
        let verb = self.world.pick(verbs)
        if verb == .remove {
            guard self.losses.mayLeave(target), let holder = target.holder else { return }
            self.losses.askedToLeave.append(holder)
            self.losses.askedToVoteNoMore.append(holder.incarnation)
        }
        if verb == .demote {
            guard self.losses.isWhole, let holder = target.holder else { return }
            self.losses.askedToVoteNoMore.append(holder.incarnation)
        }
        self.world.note("\(verb.rawValue) \(target.name)")
        self.on(self.world.pick(self.truth.nodes)) {
            $0.carryOut(ClusterChange(verb, node: target.name))
        }
    }

    // MARK: The end.

    /// Nobody is to leave any more, and nobody is drained. Said again until all is at rest.
    func heal() {
        self.isOver = true
        self.losses.bringBack()
        for node in self.truth.nodes { self.on(node) { self.endWishes(on: $0) } }
        self.world.timeline.plan(in: .seconds(2)) { self.heal() }
    }

    /// Everything that is held goes on.
    func releaseMail() {
        for node in self.truth.nodes { self.on(node) { self.releaseMail(on: $0) } }
        self.world.timeline.plan(in: .seconds(2)) { self.releaseMail() }
    }

    private func releaseMail(on node: Node) {
        let filter = QueueFilter(state: .held)
        let held = node.look { MailListing.list(filter, limit: 1000, in: $0.queue).messages }
        let deliveries = held.flatMap { $0.deliveries.map(\.id) }
        guard !deliveries.isEmpty else { return }
        node.propose(.admin(QueueAction(verb: .release, deliveries: deliveries, reason: "")))
    }

    private func endWishes(on node: Node) {
        self.freeAccounts(on: node)
        for view in node.look({ $0.queue.roster.memberViews }) {
            if view.desired != .none, view.desired != .removed {
                node.propose(.setDesired(node: view.name, .none))
            }
            if view.isDraining { node.propose(.drain(node: view.name, draining: false)) }
        }
    }
}
