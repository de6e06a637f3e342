// CheckNotifyCommand.swift - posthouse check notify: sends a test notification.

import API
import ArgumentParser
import CLI
import CommandIO

struct CheckNotifyCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "notify",
        abstract: "Send a test notification to all destinations in [notify].",
        discussion:
            "The exit code is 10 if a notification fails, or if [notify] has no destination.")

    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var client = try api.client
        client.silenceMax = .seconds(300)
        let answer = try client.call(API.testNotification)
        api.show(answer, text: DoctorCommand.text)
        if !answer.value.passes { throw CommandFailure(.degraded) }
    }
}
