# The known sites. The form is that of the section known_sites of the configuration.
#
# The limits are our own choice, but for those that a comment gives as the provider's.
# They are where a site begins: its replies move them.
providers:
  - name: gmail
    hosts: [google.com, googlemail.com]
    connections: 20
    messages_per_minute: 1200
    messages_per_connection: 50
    grows_to: 16
    sources: ["https://support.google.com/a/answer/3726730", "https://smtpfieldmanual.com/provider/google"]
  - name: microsoft
    hosts: [protection.outlook.com, mail.eo.outlook.com, mx.microsoft]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 50
    grows_to: 16
    sources:
      - https://learn.microsoft.com/ar-sa/exchange/troubleshoot/email-delivery/ndr/non-delivery-reports-in-exchange-online
      - https://wordtothewise.com/2017/10/troubleshooting-and-codes
      # also https://blue-canoe.com/tutorials/ms-dsn-bounce-codes
  - name: yahoo
    hosts: [yahoodns.net]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 20 # Yahoo's figure, as KumoMTA reports it
    grows_to: 8
    sources: ["https://smtp.codes/yahoo", "https://bentonow.com/smtp-errors/yahoo", "https://github.com/KumoCorp/kumomta/blob/016ebf44/assets/policy-extras/shaping.toml"]
  - name: apple
    hosts: [mail.icloud.com]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 10
    grows_to: 8
    sources: ["https://bentonow.com/smtp-errors/apple"]
  - name: gmx # and web.de
    hosts: [gmx.net, gmx.com, web.de]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 50
    grows_to: 8
    sources: ["https://postmaster.gmx.com/en/error-messages", "https://smtp.codes/unitedinternet/"]
  - name: orange
    hosts: [orange.fr, wanadoo.fr]
    connections: 2 # Orange's figure
    messages_per_minute: 1200
    messages_per_connection: 100 # Orange's figure
    grows_to: 1
    sources: ["https://postmaster.orange.fr", "https://egressif.io/resources/sender-requirements/orange", "https://bentonow.com/smtp-errors/orange"]
  - name: proofpoint
    hosts: [pphosted.com, ppe-hosted.com]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 20
    grows_to: 8
    sources: ["https://www.suped.com/learn/email-deliverability/how-to-troubleshoot-proofpoint-deferrals-and-ip-reputation-issues"]
  - name: mimecast
    hosts: [mimecast.com, mimecast.co.za, mimecast-offshore.com]
    connections: 10 # Mimecast's figure, as KumoMTA reports it
    messages_per_minute: 1200
    messages_per_connection: 100 # the same
    grows_to: 1
    sources:
      - https://mimecastsupport.zendesk.com/hc/en-us/articles/34000709564691-Policies-Mimecast-SMTP-Error-Codes
      - https://electronicaportatil.com/smtp-error-codes/
      # also https://github.com/KumoCorp/kumomta/blob/016ebf44/assets/policy-extras/shaping.toml
  - name: barracuda
    hosts: [barracudanetworks.com]
    connections: 10
    messages_per_minute: 600
    messages_per_connection: 20
    grows_to: 8
    sources:
      - https://www.suped.com/email-deliverability/answers/what-causes-bounces-from-barracuda-based-domains-and-how-to-resolve-them
      - https://luxsci.com/blog/?p=16857

# The first row that fits counts. A provider has rows only where those for any host would be
# wrong, or too mild. A row that pauses or slows a provider begins with a code that its
# customers cannot choose: they can write texts of their own.
replies:
  - {name: gmail-customer-rule, provider: gmail, match: '\bgcdp\b', means: policy, note: The recipient's organization has a rule that rejects the message.}
  - name: gmail-domain-rate
    provider: gmail
    match: '^4.. 4\.7\.(0|28) '
    also: '(rate|amount|quota).*(dkim|spf|url|sending) domain|same message-id'
    means: too_fast
    do: wait
    note: One sender domain exceeds its rate limit. Other senders are not affected.
  - name: gmail-address-rate
    provider: gmail
    match: '^(4.. 4\.7\.28 |4.. 4\.7\.0 .*unusual rate|5.. 5\.7\.28 )'
    means: too_fast
    do: pause
    note: The source IP address is sending more mail than Gmail expects.
  - name: gmail-address-reputation
    provider: gmail
    match: '^4.. 4\.7\.0 .*reputation of the sending ip'
    means: reputation
    note: The source IP address has a poor reputation at Gmail.
  - name: gmail-domain-reputation
    provider: gmail
    match: 'reputation of the sending domain'
    means: reputation
    do: wait
    note: One sender has a poor reputation at Gmail. Other senders are not affected.
  - name: gmail-requirements
    provider: gmail
    match: '^... .\.7\.(2[3-79]|3\d|40) |nature of the content|tls required|not in whitelist'
    means: policy
    do: wait
    note: The message fails an SPF, DKIM, DMARC, PTR, TLS or content requirement. Slowing down does not help.
  - {name: gmail-trouble, provider: gmail, match: '^4.*temporary system problem', means: trouble}
  - {name: gmail-busy, provider: gmail, match: '^421 4\.4\.5 ', means: busy}

  - name: microsoft-rate
    provider: microsoft
    match: '^4.. (4\.7\.(6[5-9]\d) |rp-00[12])'
    unless: 'number of connections'
    means: too_fast
    do: pause
    note: The source IP address has reached the rate limit for its reputation.
  - {name: microsoft-connections, provider: microsoft, match: '^4.. (4\.7\.6\d\d .*number of connections|rp-003)', means: too_many_connections}
  - name: microsoft-server-busy
    provider: microsoft
    match: '^4.. 4\.7\.5\d\d '
    means: too_fast
    note: The reply says busy, but Microsoft is throttling an IP address whose volume has increased.
  - name: microsoft-listed
    provider: microsoft
    match: '^5.. (5\.7\.(6[0-4]\d|511) |(sc|ou|dy)-00\d)|^5.. 5\.7\.1 unfortunately, messages from'
    means: listed
    note: The source IP address or its network is on Microsoft's blocklist.
  - {name: microsoft-distrust, provider: microsoft, match: '^5.. 5\.7\.(50[1-3]|7[0-4]\d) ', means: reputation, do: give_up}
  - name: microsoft-no-recipient
    provider: microsoft
    match: '^5.. (5\.4\.1 .*recipient address rejected|5\.5\.0 .*mailbox unavailable)'
    means: no_such_address
    note: The recipient is not in the directory, although the status code suggests another cause.

  - name: yahoo-blocked
    provider: yahoo
    match: '^4.. \S+ \[tss?0[39]\]'
    means: reputation
    do: pause
    note: Yahoo is deferring all mail from the source IP address for an extended period.
  - {name: yahoo-refused, provider: yahoo, match: '^5.. \S+ \[(tss?\d+|bl\d+)\]', means: listed, note: Yahoo has blocked the source IP address.}
  - name: yahoo-volume
    provider: yahoo
    match: '^4.. \S+ \[(ip)?tss?\d+\]'
    means: too_fast
    do: pause
    note: The source IP address has a higher volume or more complaints than Yahoo expects.

  - {name: apple-volume, provider: apple, match: '^4.. 4\.7\.1 .*excessive volume', means: too_fast}
  - {name: apple-filter, provider: apple, match: '\[(cs|hm|bs)\d+\]', means: policy, note: Apple's filter rejected the content or the sender.}

  - name: gmx-temporary-block
    provider: gmx
    match: '^421 .*policy (violations|restrictions)'
    means: reputation
    note: The source IP address is temporarily blocked, often for sending to too many unknown recipients.
  - {name: gmx-no-recipient, provider: gmx, match: '^550 .*mailbox unavailable', unless: 'policy|dns|spf|listed', means: no_such_address}

  - {name: orange-connections, provider: orange, match: '^4.*\bofr\d*_104\b', means: too_many_connections}
  - {name: orange-session, provider: orange, match: '^4.*\bofr\d*_109\b', means: too_many_messages}
  - {name: orange-later, provider: orange, match: '^4.*\bofr\d*_(105|99\d)\b', means: too_fast, note: 'Orange is throttling the source IP address, often for hours.'}
  - {name: orange-listed, provider: orange, match: '\bofr\d*_10[1-3]\b', means: listed}
  - {name: orange-policy, provider: orange, match: '\bofr\d*_(107|20\d|5\d\d)\b', means: policy, note: 'The message failed a PTR, EHLO, authentication or content check.'}

  - {name: mimecast-greylist, provider: mimecast, match: '^451 .*internal resources? temporarily unavailable', means: greylisted, do: wait}
  - {name: mimecast-load, provider: mimecast, match: '^421 .*unable to process connection', means: busy}

  - {name: proofpoint-deferred, provider: proofpoint, match: '^421 (4\.7\.0 )?deferred', means: reputation}

  - name: barracuda-blocked
    provider: barracuda
    match: '^550 permanent failure.*blocked\)'
    means: policy
    note: The message was rejected by Barracuda's filter or by a rule of the recipient's organization.
  - {name: barracuda-no-recipient, provider: barracuda, match: '^550 permanent failure.*:550 5\.(1\.10?|4\.1) ', means: no_such_address, note: Barracuda is relaying the reply of its customer's server.}
  - {name: barracuda-busy, provider: barracuda, match: '^4.. server too busy', means: busy}

  # Any host. First come replies about one recipient or one message: they must not slow a site.
  # The codes are those of RFC 3463.
  - {name: greylisting, match: '^4.*gr[ae]y-?\s?list', means: greylisted}
  - {name: recipient-rate, match: 'receiving mail (too|at a rate)|recipient thread limit|^... .\.2\.12[12] ', means: mailbox_busy}
  - name: mailbox-full
    match: '^... .\.2\.2 |over ?quota|(mailbox|inbox|mail folder) (is )?full|out of storage|exceeded storage|mailbox size limit'
    means: mailbox_full
  - {name: sender-address, match: '^... .\.1\.[78] |^5.*sender( address)? (rejected|blocked|denied|verify)', unless: 'blocked using|listed', means: policy}
  - {name: bad-address, match: '^5.. 5\.(1\.([1-36]|10)|2\.1) ', means: no_such_address}
  - {name: content, match: '^... (.\.6\.\d+|.\.2\.3|5\.3\.4) ', means: policy}
  - {name: no-reverse-dns, match: '\(dns:nr\)', means: policy, note: The source IP address has no PTR record.}
  - name: address-trouble
    match: '^4.. 4\.[12]\.\d+ '
    unless: '^4.. 4\.1\.0 .*rate limit'
    means: trouble
    note: One mail address has a temporary problem.

  - name: rate
    match: '^4.*(too (fast|quick|frequent)|too much mail|rate.?limit|\brates?\b.{0,30}(limit|exceed|unusual|high)|(unusual|high|sending|message|connection|submission|exceed\w*).{0,20}\brate\b|throttl|slow down|(per|an|each|this|last) (second|minute|hour|day)\b|(unexpected|unusual|high|excessive) (volume|number|amount)|\[tss?\d+\])'
    means: too_fast
  - {name: session-code, match: '^4.. 4\.4\.5 ', means: too_many_messages}
  - name: session
    match: '^4.*\b(messages?|e?-?mails?|transactions?|recipients?)\b.{0,40}\b(connection|session)\b'
    also: 'too many|maximum|\bmax\b|limit|enough|exceed|reached'
    means: too_many_messages
  - name: connections
    match: '^4.*(too many.{0,40}\b(connections|sessions)\b|(concurrent|simultaneous|parallel|open).{0,20}\b(connections?|sessions?|deliver)|\b(connections?|sessions?)\b.{0,30}(limit|exceed|maximum)|(limit|maximum|max).{0,30}\b(connections|sessions)\b)'
    means: too_many_connections
  - {name: busy, match: '^4.. 4\.3\.2 ', means: busy}
  - {name: recipients, match: '^... .\.5\.3 |^.52 too many recipients', means: too_many_recipients}
  - {name: many-messages, match: '^4.. 4\.7\.\d+ .*too many.{0,30}\b(messages|e?-?mails|recipients|requests|attempts)\b', means: too_fast}

  # Block lists: https://postmaster.orange.fr and https://hardwaresecrets.com/understanding-email-bounce-messages/4/
  - name: domain-listed
    match: '\b(dbl|surbl|uribl)\b|(domain|sender address|url|uri)\b.{0,40}(bl[ao]ck.?listed|blocked using)'
    means: listed
    do: retry
    note: A domain in the message is on a blocklist. Changing the source IP address does not help.
  - name: address-listed
    match: 'spamhaus|spamcop|abusix|cloudmark|sorbs|uceprotect|barracuda ?(central|reputation)|barracudanetworks\.com/reputation|mail-abuse\.com|(ipcheck|support|prs)\.proofpoint\.com|\b(dnsbl|rbl)\b|(blocked|listed|deferred) using|\b(ip|host|network|server)\b.{0,80}\b(bl[ao]ck.?list|banned)'
    means: listed
    note: The source IP address is on a blocklist.

  - {name: closing-for-now, match: '^421 4\.7\.\d+ .*later', means: too_fast}
  - {name: policy-later, match: '^4.. 4\.7\.\d+ .*later', means: later}
  - name: later
    match: '^4.*later'
    unless: '^4.. 4\.\d+\.\d+ |problem|fail|error|unavailable|not available|maintenance|lookup|storage|resources|shut'
    means: later

  - {name: poor-reputation, match: 'reputation', means: reputation, do: retry}
  - name: unknown-recipient
    match: '^5.*((user|recipient|mailbox|address|account)\b.{0,30}(unknown|not found|not exist|n.t exist|disabled|deactivated|inactive)|(unknown|invalid|no such|inactive) (user|recipient|mailbox|e?-?mail address)|user doesn.t have an? )'
    unless: 'sender|\bptr\b|reverse|\bhelo\b'
    means: no_such_address
  - name: rules
    match: '^... .\.7\.\d+ |polic(y|ies)|\b(spf|dkim|dmarc|ptr|rdns|spam|virus|unsolicited|blocked)\b|reverse (dns|hostname)|not allowed|relay(ing)? (access )?denied'
    means: policy
  - {name: host-trouble, match: '^4.. 4\.[34]\.\d+ |^4.*(problem|fail|error|unavailable|not available|maintenance)', means: trouble}
