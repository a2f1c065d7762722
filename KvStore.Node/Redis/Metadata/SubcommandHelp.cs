using System.Collections.Frozen;
using KvStore.Resp;

namespace KvStore.Node.Redis.Metadata;

/// <summary>What <c>OBJECT HELP</c> and its like tell: the parts of a command, and what each takes.</summary>
internal static class SubcommandHelp
{
    private static readonly FrozenDictionary<string, Reply> ByCommand = new Dictionary<string, string[]>
    {
        ["acl"] =
        [
            "CAT [<category>]",
            "DELUSER <user> ...",
            "DRYRUN <user> <command> [<arg> ...]",
            "GENPASS [<bits>]",
            "GETUSER <user>",
            "LIST",
            "LOG [<count>|RESET]",
            "SETUSER <user> [on|off] [nopass|resetpass|><password>|<<password>|#<sha256>] [~<keys>|%R~<keys>|%W~<keys>] [&<channels>] "
                + "[+<command>|-<command>|+@<category>|-@<category>] [reset|resetkeys|resetchannels] [(<rules>)] ...",
            "USERS", "WHOAMI",
        ],
        ["client"] =
        [
            "CACHING YES|NO", "GETNAME", "GETREDIR", "ID", "INFO", "KILL <address>",
            "KILL [ID <id>] [TYPE <type>] [ADDR <address>] [USER <name>] [SKIPME YES|NO] [MAXAGE <seconds>]",
            "LIST [TYPE <type>] [ID <id> ...]",
            "NO-EVICT ON|OFF",
            "NO-TOUCH ON|OFF",
            "REPLY ON|OFF|SKIP",
            "SETINFO LIB-NAME|LIB-VER <text>",
            "SETNAME <name>",
            "TRACKING ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
            "TRACKINGINFO",
            "UNBLOCK <id> [TIMEOUT|ERROR]",
        ],
        ["command"] =
        [
            "COUNT",
            "DOCS",
            "GETKEYS <command>",
            "GETKEYSANDFLAGS <command>",
            "INFO [<name> ...]",
            "LIST [FILTERBY PATTERN <pattern>]",
        ],
        ["config"] = ["GET <pattern> ...", "RESETSTAT", "SET <name> <value> ..."],
        ["function"] =
        [
            "DELETE <library>",
            "DUMP",
            "FLUSH [ASYNC|SYNC]",
            "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
            "LOAD [REPLACE] <code>",
            "RESTORE <payload> [FLUSH|APPEND|REPLACE]", "STATS",
        ],
        ["latency"] = ["DOCTOR", "HISTOGRAM", "HISTORY", "LATEST", "RESET"],
        ["memory"] = ["DOCTOR", "MALLOC-STATS", "PURGE", "STATS", "USAGE <key> [SAMPLES <count>]"],
        ["object"] = ["ENCODING <key>", "FREQ <key>", "IDLETIME <key>", "REFCOUNT <key>"],
        ["pubsub"] =
        [
            "CHANNELS [<pattern>]",
            "NUMPAT",
            "NUMSUB [<channel> ...]",
            "SHARDCHANNELS [<pattern>]",
            "SHARDNUMSUB [<channel> ...]",
        ],
        ["script"] = ["EXISTS <sha1> ...", "FLUSH [ASYNC|SYNC]", "KILL", "LOAD <code>"],
        ["slowlog"] = ["GET [<count>]", "LEN", "RESET"],
        ["xgroup"] =
        [
            "CREATE <key> <group> <id>|$ [MKSTREAM] [ENTRIESREAD <count>]", "CREATECONSUMER <key> <group> <consumer>",
            "DELCONSUMER <key> <group> <consumer>",
            "DESTROY <key> <group>",
            "SETID <key> <group> <id>|$ [ENTRIESREAD <count>]",
        ],
        ["xinfo"] = ["CONSUMERS <key> <group>", "GROUPS <key>", "STREAM <key> [FULL [COUNT <count>]]"],
    }.ToFrozenDictionary(help => help.Key, help => (Reply)
        ((string[])[$"{help.Key.ToUpperInvariant()} <subcommand> [<arg> ...]. Subcommands are:", .. help.Value])
            .Select(Reply.Status)
            .ToArray());

    /// <summary>What a request is told that asks for help; null when it does not, or there is none.</summary>
    public static Reply? Find(string command, Arguments request) =>
        request.Count == 2 && request.Is(1, "HELP"u8) && ByCommand.TryGetValue(command, out var help)
            ? help
            : (Reply?)null;
}
