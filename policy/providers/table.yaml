# The provider profiles and reply rules, in the format of the known_sites section of the configuration.
#
# The limits are our own choice, unless a comment attributes them to the provider. They are initial
# values, which adaptive throttling adjusts.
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

# The first matching rule applies. A provider has rules only where the general ones would be wrong
# or too mild. A rule that pauses or slows a provider starts with a code that the provider's customers
# cannot choose, because they can write their own reply texts. A name between percent signs stands for
# the synonyms of a concept in words.go.
replies:
  - {name: gmail-customer-rule, provider: gmail, match: '\bgcdp\b', means: policy, note: The recipient's organization has a rule that rejects the message.}
  - name: gmail-domain-rate
    provider: gmail
    match: '^4.. 4\.7\.(0|28) '
    also: '(rate|amount|quota).*(dkim|spf|url|sending) domain|same message-id'
    means: too_fast
    scope: sender
    note: One sender domain exceeds its rate limit. Other senders are not affected.
  - name: gmail-address-rate
    provider: gmail
    match: '^(4.. 4\.7\.28 |4.. 4\.7\.0 .*unusual rate|5.. 5\.7\.28 )'
    means: too_fast
    scope: ip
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
    scope: sender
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
    scope: ip
    do: pause
    note: The source IP address has reached the rate limit for its reputation.
  - {name: microsoft-connections, provider: microsoft, match: '^4.. (4\.7\.6\d\d .*number of connections|rp-003)', means: too_many_connections}
  - name: microsoft-server-busy
    provider: microsoft
    match: '^4.. 4\.7\.(5\d|8[5-9])\d '
    means: too_fast
    scope: ip
    note: The reply says busy, but Microsoft is throttling an IP address whose volume has increased.
  - name: microsoft-listed
    provider: microsoft
    match: '^5.. (5\.7\.(6[0-4]\d|511) |(sc|ou|dy)-00\d)|^5.. 5\.7\.1 unfortunately, messages from'
    means: listed
    note: The source IP address or its network is on Microsoft's blocklist.
  - {name: microsoft-tenant-block, provider: microsoft, match: '^5.. 5\.7\.703 ', means: policy, scope: recipient, note: One organization's block list rejects the message.}
  - {name: microsoft-distrust, provider: microsoft, match: '^5.. 5\.7\.(50[1-3]|7[0-4]\d) ', means: reputation, do: give_up}
  - name: microsoft-no-recipient
    provider: microsoft
    match: '^5.. (5\.(4\.1|7\.504) .*recipient address rejected|5\.5\.0 .*mailbox unavailable)'
    unless: '%notMailbox%'
    means: no_such_address
    note: The recipient is not in the directory, although the status code suggests another cause.

  - name: yahoo-blocked
    provider: yahoo
    match: '^4.. (\S+ )?\[tss?0[39]\]'
    means: reputation
    do: pause
    note: Yahoo is deferring all mail from the source IP address for an extended period.
  - {name: yahoo-refused, provider: yahoo, match: '^5.. (\S+ )?\[(tss?\d+|bl\d+)\]', means: listed, note: Yahoo has blocked the source IP address.}
  - name: yahoo-volume
    provider: yahoo
    match: '^4.. (\S+ )?\[(ip)?tss?\d+\]'
    means: too_fast
    scope: ip
    do: pause
    note: The source IP address has a higher volume or more complaints than Yahoo expects.

  - {name: apple-volume, provider: apple, match: '^4.. 4\.7\.1 .*excessive volume', unless: '\bto <?@', means: too_fast, scope: ip}
  - {name: apple-filter, provider: apple, match: '\[(cs|hm|bs)\d+\]', means: policy, note: Apple's filter rejected the content or the sender.}

  - name: gmx-temporary-block
    provider: gmx
    match: '^421 .*policy (violations|restrictions)'
    means: reputation
    note: The source IP address is temporarily blocked, often for sending to too many unknown recipients.
  - name: gmx-no-recipient
    provider: gmx
    # GMX starts every rejection with these words, and adds the reason unless the mailbox is missing.
    match: '^550 .*mailbox unavailable\W*((550.)?for explanation visit \S+)?$'
    unless: '%notMailbox%'
    means: no_such_address

  - {name: orange-connections, provider: orange, match: '^4.*\bofr\d*_104\b', means: too_many_connections}
  - {name: orange-session, provider: orange, match: '^4.*\bofr\d*_109\b', means: too_many_messages}
  - {name: orange-later, provider: orange, match: '^4.*\bofr\d*_(105|99\d)\b', means: too_fast, scope: ip, note: 'Orange is throttling the source IP address, often for hours.'}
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
  - {name: barracuda-no-recipient, provider: barracuda, match: '^550 permanent failure.*:550 5\.(1\.10?|4\.1) ', unless: '%notMailbox%', means: no_such_address, note: Barracuda is relaying the reply of its customer's server.}
  - {name: barracuda-busy, provider: barracuda, match: '^4.. server too busy', means: busy}

  # Any host. Replies about one recipient or one sender come first, because they must not slow a site.
  # The codes are those of RFC 3463. In a reply, "@" stands for a mail address.
  - {name: greylisting, match: '^4.*gr[ae]y-?\s?list', means: greylisted}
  - name: recipient-rate
    match: 'receiv(ing|ed) (\S+ )?(too (many|much|fast|quick)|at a rate)|recipient thread limit|recipient( @)? (has (exceeded|reached)|frequency)|^... .\.2\.12[12] |(mailbox|maildrop|user|recipient)( is)?( temporarily| currently)? (busy|in use|throttled|rate.?limited)|^4.*mailbox.{0,20}locked|(too many|too much|\brate|limit).{0,40}\b(for|to) (this|that|the|one|a single) (recipient|mailbox)\b|^4.*((messages|mail) to <?@.{0,40}(volume|\brate\b|too many)|too (many|much) (messages|e?-?mails?)( sent)? to <?@)|(receiving|incoming|inbound|mailbox|per.recipient) (rate|limit)'
    unless: '\bsender[ :]|\bip\b'
    means: mailbox_busy
  - name: quota-code
    match: 'storedrv\.submission.*(quota|throttle)|\b5\.2\.25[1-5] .*throttled|\b(mi:s(tc|fq)|rp:[qt]rc)\b'
    means: quota
    temporary: true
    note: Microsoft 365 or NetEase reports that our account has used up a quota or is throttled.
  - {name: login-rate, match: 'sasl login name rejected.*(%excess%|too fast)', means: too_fast, temporary: true}
  - name: relay-rate
    match: '^4.. 4\.2\.1 .*((%sendingAllowance%)|(sending|submission|relay) rate|sending too (fast|quick))'
    unless: 'receiv|recipient|mailbox|\bsender[ :]|@'
    means: too_fast
    note: Our account has reached a short-term limit, although the status code is that of a mailbox.
  - name: sender-quota
    match: &quota '(%period%).{0,60}(%excess%)|(%excess%).{0,80}(%period%)|(%sendingAllowance%).{0,40}(%spent%)|(%spent%).{0,40}(%sendingAllowance%)|(send(ing)?|submission|relay(ing)?|outgoing( mail)?|outbound|message( count)?|your) ?quota|\d (%mail%) (per|a) (hour|day|month)|your account .{0,30}e?-?mail quota|(not allowed|unable) to send: .{0,30}(%allowance%)|policy rejection.{0,5}quota|^5.. 5\.(1\.90|7\.23[236]) '
    also: '@|\bsender[ :]|for user|\bdomain \S+ (has|is)'
    unless: &notQuota '^4.. 4\.2\.[12] |receiv(e|ing)|incoming|inbound|size|bytes|\d ?[kmg]b\b|storage|\bdisk|attachment|line length|\bhops?\b|(mail|in)box (is )?(full|quota)|(box|user|recipient) (is )?over ?quota|%moment%|per (e?-?mail|message|transaction|connection|session)|concurrent|simultaneous|(\bip\b|\d\.\d+\.\d+\.\d).*hour|hour.*\bip\b'
    means: quota
    scope: sender
    temporary: true
    note: One sender has used up its quota. If we are logged in, it is usually the quota of our account.
  - name: account-quota
    match: *quota
    unless: *notQuota
    means: quota
    temporary: true
    note: Our account has used up its quota. Mail waits until the host accepts it again.
  - name: mailbox-full
    match: '^... .\.2\.2 |over ?(the |its |their )?quota|(mailbox|inbox|mail ?folder|maildir|account|user) (is )?full|full mailbox|out of storage|exceed\w* (\w+ )?(storage|quota)|quota (is )?(exceed|full|violation)|mailbox (size|quota|storage)|(mailbox|user|recipient).{0,30}(space|storage)'
    means: mailbox_full
  - name: sender-rate
    match: &rateWords 'rate.?limit|\brate\b|too (fast|quick|frequent)|frequency|too much mail|too many (messages|e?-?mails)|throttl|slow down|limit (exceeded|reached)'
    also: '\bsender[ :,]|ratelimit "|(for|from|per|this|your) (this |the |your )?(user|sender|domain)\b|(user|domain)( @)? (rate|frequency|is sending|has (sent|exceeded))|(sending|dkim|spf) domain'
    unless: 'thread limit|\bip\b|size|connection|session'
    means: too_fast
    scope: sender
    note: One sender exceeds its rate limit. If we are logged in, it is usually the limit of our account.
  - name: sender-address
    match: '^... .\.1\.[78] |\bsender(.s)?( e?-?mail)?( address| domain)?( @)?( is| was)? (rejected|refused|blocked|denied|verif|not\b|unknown|invalid|does)|(invalid|unknown|bad|unverified|unauthori[sz]ed|unroute?able) (sender|from\b|mail from|return.path)|(domain of|verify) sender|sendasdenied|to send as|not owned by|address is not verified|\b(from|return.path) (address|domain)'
    unless: 'blocked using|\blisted|connections'
    means: policy
    scope: sender
  - name: login-or-relay
    match: '^53[0458] (5\.7\.\d+ |\D)|^... .\.7\.8 |auth\w* (is )?(required|needed)|(must|please|need to) (be |first )?(authenticat|log ?in)|client.{0,20}not authenticated|\brelay(ing)?( access| is| mail)? (denied|not (permitted|allowed)|prohibited)|(unable to|not (permitted|allowed) to|do not|don.t|cannot|can.t|no) relay|rcpthosts|\byour account\b.{0,40}(disabled|suspended|locked|blocked|inactive)'
    unless: 'dmarc|\bspf\b|dkim|resolver\.rst\.'
    means: policy
    scope: account
    note: The host requires a login, or does not relay our mail.
  - name: bad-address
    match: '^5.. 5\.1\.([1-36]|10) '
    unless: &notMailbox '%notMailbox%|\bdenied([ :;,.)\]]|$)'
    means: no_such_address
  - {name: content, match: '^... (.\.6\.\d+|.\.2\.3|5\.3\.4) |message (is )?too (large|big)|message size', means: policy}
  - {name: no-reverse-dns, match: '\(dns:nr\)|^5.*(\b(ptr|rdns)\b|reverse (dns|hostname|lookup))', unless: 'spamhaus|bl[ao]ck.?list', means: policy, scope: ip, note: The source IP address has no PTR record.}
  - name: address-trouble
    match: '^4.. 4\.[12]\.\d+ '
    unless: '^4.. 4\.1\.0 .*rate limit'
    means: trouble
    scope: recipient
    note: One mail address has a temporary problem.
  - name: address-rate
    match: *rateWords
    also: '@|recipient address rejected'
    unless: '\bip\b|\d\.\d+\.\d+\.\d|client host|(per|a) second|size|connection|session|(postmaster|contact) '
    means: too_fast
    scope: message
    note: The rate limit is for the address that the reply names. Other mail is not affected.

  # Limits on all of our mail.
  - name: rate
    match: '^4.*(too (fast|quick|frequent)|frequency|\bhl:ifc\b|(%excess%).{0,50}(%moment%)|too much mail|rate.?limit|\brates?\b.{0,30}(limit|exceed|unusual|high)|(unusual|high|sending|message|connection|submission|exceed\w*).{0,20}\brate\b|throttl|slow down|(per|an?|each|this|last) (second|minute|hour|day)\b|(unexpected|unusual|high|excessive) (volume|number|amount)|\[tss?\d+\])'
    unless: '(in|wait|after) an? (second|minute|hour|day)\b'
    means: too_fast
  - name: short-term-rate
    match: '^5.*((%excess%|rate).{0,50}(%moment%|\ba (second|minute)\b)|(%moment%).{0,30}(%excess%)|(sending|submission) rate.{0,30}exceed|(sending|connecting) too (fast|quick|frequent|often)|(connection|\bip) (frequency|rate)|slow down)'
    means: too_fast
    temporary: true
  - {name: session-code, match: '^4.. 4\.4\.5 ', unless: 'connections|sessions|\bdisk|storage', means: too_many_messages}
  - name: session
    match: '\b(messages?|e?-?mails?|transactions?|recipients?|commands)\b.{0,40}\b(per|in|for|on|this|one) (\w+ )?(connection|session)\b|^4.*\b(messages?|e?-?mails?|transactions?|recipients?)\b.{0,40}\b(connection|session)\b|\b(mi:dmc|rp:drc)\b'
    also: '%excess%|enough|reached|mi:dmc|rp:drc'
    unless: 'invalid|unknown|size'
    means: too_many_messages
    temporary: true
  - name: session-length
    match: '^4.*((session|connection) (duration|length|lifetime|time limit|(is |has been )?(open )?too long)|max\w* (session|connection) time|timeout waiting for (client|data from client))'
    means: too_many_messages
  - name: connections
    match: '^4.*(too many.{0,40}\b(connections|sessions)\b|(concurrent|simultaneous|parallel|open).{0,20}\b(connections?|sessions?|deliver)|\b(connections?|sessions?)\b.{0,30}(limit|exceed|maximum)|(limit|maximum|max).{0,30}\b(connections|sessions)\b|thread limit|\bhl:icc\b)|^5.*((%excess%) (\w+ ){0,3}(connections|sessions)\b|(concurrent|simultaneous|parallel) (\w+ )?(connection|session)|connections? (count )?(limit|exceed))'
    means: too_many_connections
    temporary: true
  - {name: busy, match: '^4.. 4\.3\.2 ', means: busy}
  - name: recipients
    match: '^... .\.5\.3 |too many (recipients|rcpts?|addresses)|recipients? (count|number|limit)|(number|count|max\w*|limit) (of )?(allowed |\d+ )?(recipients|rcpts)|more than \d+ recipients|domains per transaction|\brp:rcl\b'
    unless: 'too many (messages|e?-?mails)|recipients from|invalid|unknown|\bhour|\bday\b|daily'
    means: too_many_recipients
  - {name: many-messages, match: '^4.. 4\.7\.\d+ .*too many.{0,30}\b(messages|e?-?mails|recipients|requests|attempts)\b|^4.*(too many (messages|e?-?mails|requests)|limit.{0,40}from your (host|ip|server))', unless: 'mailbox|queue', means: too_fast}

  # Blocklists: https://postmaster.orange.fr and https://hardwaresecrets.com/understanding-email-bounce-messages/4/
  - name: domain-listed
    match: '\b(dbl|surbl|uribl)\b|(domain|sender address|url|uri)\b.{0,40}(bl[ao]ck.?listed|blocked using)'
    means: listed
    scope: message
    note: A domain in the message is on a blocklist. Changing the source IP address does not help.
  - name: address-listed
    match: 'spamhaus|spamcop|abusix|cloudmark|sorbs|uceprotect|barracuda ?(central|reputation)|barracudanetworks\.com/reputation|mail-abuse\.com|(ipcheck|support|prs)\.proofpoint\.com|\b(dnsbl|rbl)\b|(blocked|listed|deferred) using|\b(ip|host|network|server)\b.{0,80}\b(bl[ao]ck.?list|banned)|\b(your|this|sending) ip\b.{0,40}blocked|banned (sending )?ip\b'
    means: listed
    note: The source IP address is on a blocklist.
  - name: account-rate
    match: '^5.*(rate.?limit|\brate\b.{0,20}exceed|frequency limit|too much mail|too many (\w+ )?(messages|e?-?mails|requests)|throttl|unusual sending)'
    unless: 'receiv(e|ing)|incoming|inbound|mailbox'
    means: quota
    temporary: true
    note: Our account has reached a limit for an unspecified period.
  - name: long-term-rate
    match: '^5.*(rate.?limit|too much mail|too many (\w+ )?(messages|e?-?mails|recipients)|throttl)'
    means: too_fast
    do: give_up

  - {name: closing-for-now, match: '^421 4\.7\.\d+ .*later', means: too_fast}
  - {name: policy-later, match: '^4.. 4\.7\.\d+ .*later', means: later}
  - name: later
    match: '^4.*later'
    unless: '^4.. 4\.\d+\.\d+ |problem|fail|error|unavailable|not available|maintenance|lookup|storage|resources|shut'
    means: later

  - {name: poor-reputation, match: 'reputation', means: reputation, do: retry}
  - {name: client-host, match: '^5.*(client host|helo command) .{0,60}(rejected|blocked)', means: policy, scope: ip}
  - name: unknown-recipient
    # A phrase such as "unknown user" must end its clause, or it may be the subject of some other statement.
    match: '^5.*((user|recipient|mailbox|address|account)\b.{0,30}(unknown|not found|not exist|n.t exist|disabled|deactivated|inactive|discontinued|no longer)|no such (local )?(user|recipient|mailbox|account|e?-?mail address)|(unknown|invalid|inactive|non-?existent|not a valid) (local )?(user(name)?|recipient|mailbox|account|e?-?mail address)( ?[^a-z ]|$| (here|name|id|e?-?mail|address|account|mailbox|at|in|on|for|or|rejected|specified|given)\b)|user doesn.t have an? |no mailbox here|unroute?able address|account that you tried to reach)'
    unless: *notMailbox
    means: no_such_address
  - name: rules
    match: '^... .\.7\.\d+ |polic(y|ies)|\b(spf|dkim|dmarc|ptr|rdns|spam|virus|unsolicited|blocked)\b|reverse (dns|hostname)|not allowed|administrative prohibition'
    means: policy
  - name: recipient-rejected
    match: '^5.. 5\.[12]\.\d+ '
    unless: *notMailbox
    means: policy
    scope: recipient
    note: The host rejects the recipient, but does not say that the mailbox is missing.
  - {name: host-trouble, match: '^4.. 4\.[34]\.\d+ |^4.*(problem|fail|error|unavailable|not available|maintenance)', means: trouble}
