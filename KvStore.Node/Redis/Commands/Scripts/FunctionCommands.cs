using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Resp;
using KvStore.Resp.Rdb;
using KvStore.Scripting;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Scripts;

/// <summary>
/// The commands for functions: scripts that clients call by name. Those that belong together are a library, and stay.
/// </summary>
internal static class FunctionCommands
{
    public static ScriptCommand[] All { get; } =
    [
        new("fcall", -3, ScriptCommands.Writes, (keys, request) => Call(keys, request, isReadOnly: false))
        {
            FindMoreKeys = ScriptCommands.KeysOf,
        },
        new("fcall_ro", -3, ScriptCommands.Reads, (keys, request) => Call(keys, request, isReadOnly: true))
        {
            FindMoreKeys = ScriptCommands.KeysOf,
        },
        new("function", -2, "write noscript", Manage)
        {
            Questions = ["LIST", "STATS", "DUMP"],
            MaxArgumentBytes = DumpCommands.MaxRestorePayloadBytes,
        },
    ];

    private static Reply Call(Transaction keys, Arguments request, bool isReadOnly)
    {
        var keyCount = ScriptCommands.KeyCountOf(request, "ERR Bad number of keys provided");
        var source = FunctionLibraries.FindByFunction(keys, request.GetString(1))
            ?? throw new CommandException("ERR Function not found");
        return ScriptEngine.Run(
            Script.GetOrCompile(source.Span, keys, isLibrary: true),
            ScriptCommands.Execute,
            keys,
            request,
            keyCount,
            isReadOnly,
            request.GetString(1));
    }

    private static Reply Manage(Transaction keys, Arguments request) =>
        (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("LOAD", 3) => FunctionLibraries.Add(keys, [request[2]], replaces: false)[0],
            ("LOAD", 4) when request.Is(2, "REPLACE"u8) => FunctionLibraries.Add(keys, [request[3]], replaces: true)[0],
            ("LOAD", > 3) => Reply.Error($"ERR Unknown option given: {request.GetString(2)}"),
            ("DELETE", 3) =>
                FunctionLibraries.Delete(keys, request.GetString(2)) ? Reply.Ok : Reply.Error("ERR Library not found"),
            ("FLUSH", 2 or 3) => Flush(keys, request),
            ("LIST", _) => List(keys, request),
            ("DUMP", 2) => RdbPayload.WriteLibraries(FunctionLibraries.All(keys).Select(library => library.Source)),
            ("RESTORE", 3 or 4) => Restore(keys, request),
            ("STATS", 2) => Count(keys),
            ("KILL", 2) => ScriptCommands.NotBusy,
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

    private static Reply Flush(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(
            request.Count == 3 && !request.Is(2, "ASYNC"u8) && !request.Is(2, "SYNC"u8),
            "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        FunctionLibraries.Clear(keys);
        return Reply.Ok;
    }

    private static Reply List(Transaction keys, Arguments request)
    {
        var options = new RequestOptions(request, 2, "LIBRARYNAME 1", "WITHCODE");
        if (options.NextIndex < request.Count)
        {
            throw new CommandException($"ERR Unknown argument {request.GetString(options.NextIndex)}");
        }

        var pattern = options["LIBRARYNAME"] ?? "*"u8.ToArray();
        return Reply.Array(FunctionLibraries.All(keys)
            .Where(library => Glob.IsMatch(pattern.Span, Encoding.UTF8.GetBytes(library.Name)))
            .Select(library => Reply.Map([
                "library_name", library.Name, "engine", "LUA", "functions", Describe(keys, library.Source),
                .. options.Has("WITHCODE") ? ["library_code", library.Source] : Array.Empty<Reply>()])));
    }

    private static Reply Describe(Transaction keys, ReadOnlyMemory<byte> source) =>
        ScriptEngine.LoadLibrary(Script.GetOrCompile(source.Span, keys, isLibrary: true), keys)
            .Select(function => Reply.Map(
                "name", function.Name, "description", function.Description is { } text ? text : Reply.Null,
                "flags", Reply.Set([.. function.Flags.Select(flag => Reply.Status(flag))]))).ToArray();

    private static Reply Restore(Transaction keys, Arguments request)
    {
        var policy = request.Count == 4 ? request.GetString(3).ToUpperInvariant() : "APPEND";
        CommandException.ThrowIf(
            policy is not ("FLUSH" or "APPEND" or "REPLACE"),
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
        CommandException.ThrowIf(!RdbPayload.HasValidChecksum(request[2].Span), CommandException.BadPayload);
        try
        {
            var sources = RdbPayload.ReadLibraries(request[2], Transaction.MaxWrittenBytes);
            FunctionLibraries.Add(keys, sources, replaces: policy == "REPLACE", isAlone: policy == "FLUSH");
            return Reply.Ok;
        }
        catch (RdbException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    }

    private static Reply Count(Transaction keys)
    {
        var functions = FunctionLibraries.Functions(keys);
        return Reply.Map("running_script", Reply.Null, "engines", Reply.Map("LUA", Reply.Map(
            "libraries_count", functions.Values.Distinct().Count(), "functions_count", functions.Count)));
    }
}
