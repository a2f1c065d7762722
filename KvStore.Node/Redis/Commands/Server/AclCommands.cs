using System.Security.Cryptography;
using KvStore.Commands;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;
using static KvStore.Node.Redis.AsyncCommand;

namespace KvStore.Node.Redis;

/// <summary>The <c>ACL</c> command, which manages users and their permissions.</summary>
internal static class AclCommands
{
    private const int DefaultPasswordBits = 256;
    private const int MaxPasswordBits = 4096;
    private const int DefaultLogCount = 10;

    private const string SetUserUsage =
        "SETUSER <user> [on|off] [nopass|resetpass|><password>|<<password>|#<sha256>] [~<keys>|%R~<keys>|%W~<keys>] "
        + "[&<channels>] [+<command>|-<command>|+@<category>|-@<category>] [reset|resetkeys|resetchannels] "
        + "[(<rules>)] ...";

    public static AsyncCommand[] All { get; } =
    [
        new("acl", arity: -2, NoScript | Loading | Stale | SkipMonitor, AclCategories.None,
        [
            new("cat", arity: -2, AclCategories.None, "CAT [<category>]", Sync(Cat)) { MaxArity = 3 },
            new("deluser", arity: -3, AclCategories.Admin, "DELUSER <user> ...", DeleteUsersAsync),
            new("dryrun", arity: -4, AclCategories.Admin, "DRYRUN <user> <command> [<arg> ...]", Sync(DryRun)),
            new("genpass", arity: -2, AclCategories.None, "GENPASS [<bits>]", Sync(GeneratePassword)) { MaxArity = 3 },
            new("getuser", arity: 3, AclCategories.Admin, "GETUSER <user>", Sync(GetUser)),
            new("list", arity: 2, AclCategories.Admin, "LIST", Sync(ListRules)),
            new("load", arity: 2, AclCategories.Admin, usage: null, Sync(Load)),
            new("log", arity: -2, AclCategories.Admin, "LOG [<count>|RESET]", LogAsync) { MaxArity = 3 },
            new("save", arity: 2, AclCategories.Admin, usage: null, Sync(Save)),
            new("setuser", arity: -3, AclCategories.Admin, SetUserUsage, SetUserAsync),
            new("users", arity: 2, AclCategories.Admin, "USERS", Sync(ListNames)),
            new("whoami", arity: 2, AclCategories.None, "WHOAMI", Sync((client, _) => client.Session.User!.Name)),
        ])
        {
            ReportsSubcommandArity = true,
        },
    ];

    private static Task<Reply> SetUserAsync(RedisConnection connection, Arguments request) =>
        ModifyUsersAsync(connection, (txn, _) =>
        {
            connection.Server.Users.Put(txn, request.GetString(2), GetStrings(request, start: 3));
            return Reply.Ok;
        });

    private static Task<Reply> DeleteUsersAsync(RedisConnection connection, Arguments request) =>
        ModifyUsersAsync(connection, (txn, _) => UserStore.Delete(txn, GetStrings(request, start: 2)));

    private static Task<Reply> ModifyUsersAsync(RedisConnection connection, DataHandler modify)
    {
        var handler = DataCommand.WithSaveAndErrorReplies(modify);
        var write = new SubmittedCommand(connection, "acl", isWrite: true, key: default, handler, request: default)
        {
            HasSecretArguments = true,
        };
        return connection.Session.ChangeUsersAsync(write.RunAsync);
    }

    private static string[] GetStrings(Arguments request, int start) =>
        [.. Enumerable.Range(start, request.Count - start).Select(request.GetString)];

    private static Reply GetUser(RedisConnection connection, Arguments request)
    {
        if (connection.Server.Users.Current.Find(request.GetString(2)) is not { } user)
        {
            return Reply.Null;
        }

        return Reply.Map(
        [
            "flags", Reply.Set([.. user.Flags.Select(flag => (Reply)flag)]),
            "passwords", user.PasswordHashes.Select(hash => (Reply)hash).ToArray(),
            .. DescribeSelector(user.Selectors[0]),
            "selectors", user.Selectors.Skip(1).Select(selector => Reply.Map(DescribeSelector(selector))).ToArray(),
        ]);
    }

    private static Reply[] DescribeSelector(AclSelector selector) =>
        ["commands", selector.CommandRules, "keys", selector.KeyRules, "channels", selector.ChannelRules];

    private static Reply ListRules(RedisConnection connection, Arguments request) =>
        GetSortedUsers(connection).Select(user => (Reply)$"user {user.Name} {user}").ToArray();

    private static Reply ListNames(RedisConnection connection, Arguments request) =>
        GetSortedUsers(connection).Select(user => (Reply)user.Name).ToArray();

    private static IEnumerable<User> GetSortedUsers(RedisConnection connection) =>
        connection.Server.Users.Current.ByName.Values.OrderBy(user => user.Name, StringComparer.Ordinal);

    private static Reply Cat(RedisConnection connection, Arguments request)
    {
        if (request.Count == 2)
        {
            return CommandRule.AllCategories.Select(each => (Reply)CommandRule.GetCategoryName(each)).ToArray();
        }

        var category = CommandRule.ParseCategory(request.GetExcerpt(2));
        CommandException.ThrowIf(category == AclCategories.None, $"ERR Unknown category '{request.GetExcerpt(2)}'");
        var commands = connection.Server.Commands.All;
        var commandNames =
            from command in commands
            where command.Categories.HasFlag(category)
            select command.Name;
        var subcommandNames =
            from command in commands
            from subcommand in command.Subcommands
            where subcommand.Categories.HasFlag(category)
            select $"{command.Name}|{subcommand.Name}";
        return commandNames.Concat(subcommandNames).Select(name => (Reply)name).ToArray();
    }

    private static Reply DryRun(RedisConnection connection, Arguments request)
    {
        var user = connection.Server.Users.Current.Find(request.GetString(2))
            ?? throw new CommandException($"ERR User '{request.GetExcerpt(2)}' not found");
        var simulated = request.Slice(3);
        var command = connection.Server.Commands.Find(simulated[0].Span)
            ?? throw new CommandException($"ERR Command '{simulated.GetExcerpt(0)}' not found");
        CommandException.ThrowIfWrongArity(!command.AcceptsArgumentCount(simulated.Count), simulated);
        return user.Check(command, simulated) is { } denial ? denial.Describe(user) : Reply.Ok;
    }

    private static Reply GeneratePassword(RedisConnection connection, Arguments request)
    {
        var bits = request.GetOptionalInteger(2) ?? DefaultPasswordBits;
        CommandException.ThrowIf(
            bits is < 1 or > MaxPasswordBits, $"ERR ACL GENPASS takes a number of bits from 1 to {MaxPasswordBits}");
        connection.Relay?.IsReplySecret = true;
        var hexDigits = (int)((bits + 3) / 4);
        return RandomNumberGenerator.GetHexString(hexDigits, lowercase: true);
    }

    private static async Task<Reply> LogAsync(RedisConnection connection, Arguments request)
    {
        if (request.Count == 3 && request.Is(2, "RESET"u8))
        {
            await connection.CollectAsync(NodeReports.ResetDenials, true);
            return Reply.Ok;
        }

        connection.Relay?.IsReplySecret = true; // A client may have sent its password as the user name.
        var count = (int)Math.Clamp(request.GetOptionalInteger(2) ?? DefaultLogCount, 0, AclLog.MaxEntries);
        var logs = await connection.CollectAsync(NodeReports.Denials, count);
        var entries = logs.SelectMany(log => log).OrderByDescending(entry => entry.UpdatedAtMs);
        return connection.Server.Users.Log.Describe(entries.Take(count));
    }

    // Users are persisted through the log as soon as they change.
    private static Reply Save(RedisConnection connection, Arguments request) => Reply.Ok;

    private static Reply Load(RedisConnection connection, Arguments request) =>
        Reply.Error("ERR there is no ACL file: users are replicated, and every node already has them");
}
