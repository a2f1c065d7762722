using KvStore.Commands;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands for Redis Functions: named Lua functions that are stored persistently in libraries.</summary>
internal static class FunctionCommands
{
    public static ScriptCommand[] All { get; } =
    [
        new("fcall", arity: -3, Write | NoScript, AclCategories.Scripting, KeyAccess.ReadWrite,
            (txn, request) => Call(txn, request, isReadOnly: false)),
        new("fcall_ro", arity: -3, ReadOnly | NoScript, AclCategories.Scripting, KeyAccess.Read,
            (txn, request) => Call(txn, request, isReadOnly: true)),
        new("function", arity: -2, Write | NoScript, AclCategories.Scripting,
        [
            new("delete", arity: 3, AclCategories.Write, "DELETE <library>", Delete),
            new("dump", arity: 2, AclCategories.None, "DUMP", Dump) { IsReadOnly = true },
            new("flush", arity: -2, AclCategories.Write, "FLUSH [ASYNC|SYNC]", Flush) { MaxArity = 3 },
            new("kill", arity: 2, AclCategories.None, "KILL", ScriptCommands.Kill) { IsReadOnly = true },
            new("list", arity: -2, AclCategories.None, "LIST [LIBRARYNAME <pattern>] [WITHCODE]", List)
            {
                IsReadOnly = true,
            },
            new("load", arity: -3, AclCategories.Write, "LOAD [REPLACE] <code>", Load),
            new("restore", arity: -3, AclCategories.Write, "RESTORE <payload> [FLUSH|APPEND|REPLACE]", Restore)
            {
                MaxArity = 4,
            },
            new("stats", arity: 2, AclCategories.None, "STATS", Stats) { IsReadOnly = true },
        ])
        {
            TakesPayload = true,
        },
    ];

    private static Reply Call(Transaction txn, Arguments request, bool isReadOnly)
    {
        var keyCount = ScriptCommand.ParseKeyCount(request, "ERR Bad number of keys provided");
        var functionName = request.GetString(1);
        var source = FunctionLibraries.FindSourceByFunction(txn, functionName)
            ?? throw new CommandException("ERR Function not found");
        var library = Script.GetOrCompile(source.Span, txn, isLibrary: true);
        return ScriptCommands.Run(library, txn, request, keyCount, isReadOnly, functionName);
    }

    private static Reply Load(Transaction txn, Arguments request)
    {
        var replace = request.Count == 4 && request.Is(2, "REPLACE"u8);
        if (request.Count > 3 && !replace)
        {
            return Reply.Error($"ERR Unknown option given: {request.GetExcerpt(2)}");
        }

        txn.Growth.IsAddingData = true;
        return FunctionLibraries.Add(txn, [request[request.Count - 1]], replace)[0];
    }

    private static Reply Delete(Transaction txn, Arguments request) =>
        FunctionLibraries.Delete(txn, request.GetString(2)) ? Reply.Ok : Reply.Error("ERR Library not found");

    private static Reply Flush(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(
            !ScriptCommands.HasValidFlushMode(request), "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        FunctionLibraries.Clear(txn);
        return Reply.Ok;
    }

    private static Reply List(Transaction txn, Arguments request)
    {
        var options = new RequestOptions(request, 2, "LIBRARYNAME 1", "WITHCODE");
        options.ThrowIfAnyRemain(argument => $"ERR Unknown argument {argument}");
        foreach (var name in (string[])["LIBRARYNAME", "WITHCODE"])
        {
            if (options.Count(name) > 1)
            {
                var index = options.ArgumentIndex(name) - 1;
                throw new CommandException($"ERR Unknown argument {request.GetExcerpt(index)}");
            }
        }

        var pattern = options["LIBRARYNAME"] ?? "*"u8.ToArray();
        var budget = new MatchBudget(txn);
        return Reply.Array(FunctionLibraries.GetAll(txn)
            .Where(library => Glob.IsMatch(pattern.Span, Encoding.UTF8.GetBytes(library.Name), budget))
            .Select(library => DescribeLibrary(txn, library.Name, library.Source, options.Has("WITHCODE"))));
    }

    private static Reply DescribeLibrary(Transaction txn, string name, ReadOnlyMemory<byte> source, bool withCode)
    {
        var functions = ScriptEngine.LoadLibrary(Script.GetOrCompile(source.Span, txn, isLibrary: true), txn);
        var descriptions = functions.Select(DescribeFunction).ToArray();
        Reply[] fields = ["library_name", name, "engine", "LUA", "functions", descriptions];
        return Reply.Map(withCode ? [.. fields, "library_code", source] : fields);
    }

    private static Reply DescribeFunction(LibraryFunction function) => Reply.Map(
        "name", function.Name,
        "description", function.Description is { } description ? description : Reply.Null,
        "flags", Reply.Set([.. function.Flags.Select(Reply.Status)]));

    private static Reply Dump(Transaction txn, Arguments request) =>
        RdbPayload.WriteLibraries(FunctionLibraries.GetAll(txn).Select(library => library.Source));

    private static Reply Restore(Transaction txn, Arguments request)
    {
        var policy = request.Count == 4 ? request.GetExcerpt(3).ToUpperInvariant() : "APPEND";
        CommandException.ThrowIf(
            policy is not ("FLUSH" or "APPEND" or "REPLACE"),
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
        CommandException.ThrowIf(!RdbPayload.HasValidChecksum(request[2].Span), CommandException.BadPayload);
        try
        {
            var sources = RdbPayload.ReadLibraries(request[2], Limits.MaxRequestBytes, txn);
            txn.Growth.IsAddingData = true;
            FunctionLibraries.Add(txn, sources, replace: policy == "REPLACE", deleteOthers: policy == "FLUSH");
            return Reply.Ok;
        }
        catch (RdbException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    }

    private static Reply Stats(Transaction txn, Arguments request)
    {
        var functions = FunctionLibraries.ReadFunctionIndex(txn);
        var luaStats = Reply.Map(
            "libraries_count", functions.Values.Distinct().Count(), "functions_count", functions.Count);
        return Reply.Map("running_script", Reply.Null, "engines", Reply.Map("LUA", luaStats));
    }
}
