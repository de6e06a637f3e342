// JoinCommands.swift - posthouse init and join: Console's steps, with access to the stored queue.

import ArgumentParser
import Cluster
import Console

struct InitCommand: ParsableCommand {
    static let configuration = InitSteps.configuration
    @OptionGroup var steps: InitSteps

    func run() throws { try self.steps.run(countMail) }
}

struct JoinCommand: ParsableCommand {
    static let configuration = JoinSteps.configuration
    @OptionGroup var steps: JoinSteps

    func run() throws { try self.steps.run(countMail) }
}

private func countMail(in directory: String) -> MailCount {
    do {
        return .messages(try StoppedNode.queuedMessages(in: directory))
    } catch {
        return .unreadable(remedy: error.remedy)
    }
}
