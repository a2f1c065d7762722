using System.Security.Cryptography;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary><c>ACL</c>: who may use the store, and for what.</summary>
internal static class AclCommands
{
    private const int PasswordBits = 256;
    private const int PasswordBitsMax = 4096;

    public static Command[] All { get; } = [new AsyncCommand("acl", -2, "noscript loading stale", AnswerAsync)];

    private static Task<Reply> AnswerAsync(RedisConnection connection, Arguments request)
    {
        var listener = connection.Listener;
        var users = connection.Listener.Users.Current;
        var subcommand = request.GetString(1).ToUpperInvariant();
        return (subcommand, request.Count) switch
        {
            ("SETUSER", > 2) => ChangeAsync(connection, keys =>
            {
                listener.Users.Put(keys, request.GetString(2), Words(request, 3));
                return Reply.Ok;
            }),
            ("DELUSER", > 2) => ChangeAsync(connection, keys => UserStore.Delete(keys, [.. Words(request, 2)])),
            _ => Task.FromResult((subcommand, request.Count) switch
            {
                ("GETUSER", 3) => users.Find(request.GetString(2)) is { } user ? Describe(user) : Reply.Null,
                ("LIST", 2) => Each(users, static user => $"user {user.Name} {user}"),
                ("USERS", 2) => Each(users, static user => user.Name),
                ("WHOAMI", 2) => connection.Login.User!.Name,
                ("CAT", 2) =>
                    CommandRule.AllCategories.Select(category => (Reply)CommandRule.NameOf(category)).ToArray(),
                ("CAT", 3) => ListCommands(request.GetString(2)),
                ("DRYRUN", > 3) => Try(users, request),
                ("GENPASS", 2 or 3) => MakePassword(request),
                ("LOG", 2 or 3) => listener.Users.Log.Answer(request),
                ("SAVE", 2) => Reply.Ok, // They are in the log.
                ("LOAD", 2) =>
                    Reply.Error("ERR there is no file with users: the log has them, and every node knows them already"),
                _ => throw Misused(request),
            }),
        };
    }

    private static CommandException Misused(Arguments request) =>
        Command.Find("acl"u8)!.PartOf(request) is { Name: var part }
            ? new CommandException($"ERR wrong number of arguments for 'acl|{part}' command")
            : ServerCommands.UnknownSubcommand(request);

    private static IEnumerable<string> Words(Arguments request, int from) =>
        Enumerable.Range(from, request.Count - from).Select(request.GetString);

    private static Reply Each(UserSnapshot users, Func<User, string> tell) =>
        users.ByName.Values
            .OrderBy(static user => user.Name, StringComparer.Ordinal)
            .Select(user => (Reply)tell(user))
            .ToArray();

    private static async Task<Reply> ChangeAsync(RedisConnection connection, Func<Transaction, Reply> change)
    {
        connection.Login.Keep();
        var write = new SubmittedCommand(
            connection,
            "acl",
            isWrite: true,
            key: default,
            DataCommand.WithFlushAndErrorReplies((keys, _) => change(keys)),
            request: default);
        await write.SubmitAsync();
        var reply = await write.GetReplyAsync();
        _ = connection.Listener.Users.Current; // From here on every client of this node is held to it.
        return reply;
    }

    private static Reply Describe(User user)
    {
        return Reply.Map([
            "flags", Reply.Set([.. user.Flags.Select(flag => (Reply)flag)]),
            "passwords", user.Passwords.Select(hash => (Reply)hash).ToArray(), .. Tell(user.Permissions[0]),
            "selectors", user.Permissions.Skip(1).Select(more => Reply.Map(Tell(more))).ToArray()]);

        static Reply[] Tell(AclSelector own) => ["commands", own.Commands, "keys", own.Keys, "channels", own.Channels];
    }

    private static Reply ListCommands(string name)
    {
        var category = CommandRule.CategoryOf(name);
        CommandException.ThrowIf(category == AclCategories.None, $"ERR Unknown category '{name}'");
        return Command.All.Where(command => command.Categories.HasFlag(category)).Select(command => (Reply)command.Name)
            .Concat(Command.All.SelectMany(command => command.Subcommands.Where(part =>
                part.Categories.HasFlag(category))
                .Select(part => (Reply)$"{command.Name}|{part.Name}")))
            .ToArray();
    }

    private static Reply Try(UserSnapshot users, Arguments request)
    {
        var user = users.Find(request.GetString(2))
            ?? throw new CommandException($"ERR User '{request.GetString(2)}' not found");
        var tried = request.Slice(3);
        var command =
            Command.Find(tried[0].Span) ?? throw new CommandException($"ERR Command '{tried.GetString(0)}' not found");
        CommandException.ThrowIfWrongArity(!command.Takes(tried.Count), tried);
        return user.Check(command, tried) is { } denial ? denial.Describe(user) : Reply.Ok;
    }

    // Four bits are a letter.
    private static Reply MakePassword(Arguments request)
    {
        var bits = request.Count == 2 ? PasswordBits : request.GetInteger(2);
        CommandException.ThrowIf(
            bits is < 1 or > PasswordBitsMax, $"ERR ACL GENPASS takes a number of bits from 1 to {PasswordBitsMax}");
        return RandomNumberGenerator.GetHexString((int)((bits + 3) / 4), lowercase: true);
    }
}
