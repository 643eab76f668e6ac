package openapi

// webhookProblems returns the error types for inbound webhooks (sources) and outbound webhooks (pushes).
func webhookProblems() []ProblemType {
	const hookPath, consumerPath = "/hooks/payments", "/topics/payments/consumers/shop"
	return []ProblemType{
		{
			Code:    "bad-signature",
			Status:  401,
			Title:   "The webhook's signature is missing or wrong",
			Outcome: NotApplied,
			Meaning: "The request has no signature that matches a secret of the topic's webhook source, " +
				"or its signed timestamp is more than five minutes from the server's clock. Nothing was stored.",
			Do: "`oncelog source show TOPIC` lists recently refused webhooks with the reasons. Check that:\n" +
				"- The source has the sender's preset, and the secret that the sender shows for this URL.\n" +
				"- No proxy changes the body.\n" +
				"- The server's clock is right.\n" +
				"- For Twilio, `publicUrl` is the URL that you gave to Twilio.",
			Example: exampleProblem(hookPath, "the signature fits none of the source's secrets"),
		},
		{
			Code:    "unknown-source",
			Status:  404,
			Title:   "The topic has no source",
			Outcome: NotApplied,
			Meaning: "This topic is not configured to receive webhooks. " +
				"A request to `/hooks/` also gets this error if the topic does not exist.",
			Do: "Check the topic's name in the URL. To accept webhooks, " +
				"run `oncelog source set TOPIC --preset stripe --secret-file FILE` with your sender's preset.",
			Example: exampleProblem(hookPath, `there is no source for topic "payments"`),
		},
		{
			Code:    "unknown-push",
			Status:  404,
			Title:   "The consumer has no push",
			Outcome: NotApplied,
			Meaning: "No push is configured for this consumer, so the server does not deliver its records to a URL.",
			Do: "Check the names of the topic and the consumer. " +
				"To start a push, run `oncelog push set TOPIC CONSUMER URL`.",
			Example: exampleProblem(consumerPath+"/push", `consumer "shop" of topic "payments" has no push`),
		},
		{
			Code:    "consumer-pushed",
			Status:  409,
			Title:   "The server pushes this consumer's records",
			Outcome: NotApplied,
			Meaning: "Workers cannot use a consumer that has a push, because the push's target would never receive " +
				"the records that they claim. Such a consumer cannot be deleted either.",
			Do: "To read the same records, use another consumer. To skip or replay records, " +
				"set the position with `oncelog consumers seek`. " +
				"To use the consumer with your own workers or to delete it, " +
				"first run `oncelog push delete TOPIC CONSUMER`, which keeps the positions.",
			Example: exampleProblem(consumerPath+"/claim",
				`the server pushes the records of consumer "shop"; use another consumer, or delete the push first`),
		},
		{
			Code:    "push-paused",
			Status:  409,
			Title:   "The push is paused",
			Outcome: NotApplied,
			Meaning: "Records cannot be resent while the push is paused. A restore from a backup pauses all pushes.",
			Do:      "Run `oncelog push resume TOPIC CONSUMER`, and then resend again.",
			Example: exampleProblem(consumerPath+"/push/resend",
				`the push "shop" of topic "payments" is paused; oncelog push resume starts it`),
		},
		{
			Code:    "target-refused",
			Status:  422,
			Title:   "The server does not push to this address",
			Outcome: NotApplied,
			Meaning: "By default, a push sends only to public addresses and only over https, " +
				"so that it cannot be used to reach the server's own network.",
			Do: "To allow a private address, or plain http, list its network when you start the server: " +
				"`oncelog serve --push-allow 10.0.3.0/24`. " +
				"To get events on your own computer, run `oncelog forward TOPIC http://localhost:3000/events` there.",
			Example: exampleProblem(consumerPath+"/push",
				"10.0.3.7 is not a public address; the server's flag --push-allow can allow it"),
		},
	}
}
