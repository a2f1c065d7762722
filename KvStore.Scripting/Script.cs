using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Lua;
using Lua.CodeAnalysis;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>
/// A compiled script. In it <c>a .. b</c> is a call of <see cref="StringLibrary.Join"/>: Lua-CSharp's own has no bound,
/// and would write numbers as .NET does. And <c>#a</c> is one of <see cref="TableLibrary.Length"/>, since its own goes
/// through the whole table.
/// </summary>
/// <param name="Name">What clients call it by: its SHA1, or the name of a library.</param>
/// <param name="IsReadOnly">Whether it says that it writes nothing.</param>
/// <param name="IsLibrary">Whether it names functions, which clients call.</param>
internal sealed record Script(string Name, Prototype Code, bool IsReadOnly, bool IsLibrary)
{
    /// <summary>To compile so many takes about a microsecond.</summary>
    public const int SourceBytesPerStep = 20;

    public const string InvalidNameError =
        "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

    private const int KeptBytesMax = 4 << 20;
    private const int KeptBytesMin = 4 << 10; // What a short one counts for.

    /// <summary>What it says that writes nothing.</summary>
    public const string ReadOnlyFlag = "no-writes";

    /// <summary>All that scripts and functions can say; the others stand for states that no node is in.</summary>
    public static readonly string[] KnownFlags =
        [ReadOnlyFlag, "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

    private static readonly ConcurrentDictionary<ByteString, Script> Kept = new(KeyComparer.Instance);
    private static readonly ConcurrentDictionary<ByteString, Script>.AlternateLookup<ReadOnlySpan<byte>> KeptBySource =
        Kept.GetAlternateLookup<ReadOnlySpan<byte>>();

    private static long _keptBytes;

    /// <summary>Compiles a script, or finds it among those that were compiled lately.</summary>
    /// <param name="txn">For whom: it takes time.</param>
    /// <exception cref="CommandException">It is no script.</exception>
    public static Script GetOrCompile(ReadOnlySpan<byte> source, Transaction txn, bool isLibrary = false)
    {
        if (KeptBySource.TryGetValue(source, out var script) && script.IsLibrary == isLibrary)
        {
            return script;
        }

        txn.Steps += source.Length / SourceBytesPerStep;
        try
        {
            var text = Encoding.Latin1.GetString(source);
            script = isLibrary
                ? new Script(LibraryNameOf(text), Compile(text, "@user_function"), IsReadOnly: false, isLibrary)
                : new Script(ComputeSha1(source), Compile(text), FlagsOf(text).Contains(ReadOnlyFlag), isLibrary);
        }
        catch (LuaCompileException e)
        {
            throw new CommandException(
                $"ERR Error compiling {(isLibrary ? "function" : "script (new function)")}: {Describe(e)}");
        }

        if (Interlocked.Add(ref _keptBytes, Math.Max(source.Length, KeptBytesMin)) > KeptBytesMax)
        {
            Kept.Clear(); // Those in use are back at once.
            Interlocked.Exchange(ref _keptBytes, 0);
        }

        return KeptBySource[source] = script;
    }

    [SuppressMessage("Security", "CA5350", Justification = "It is the protocol's, and keeps no secret.")]
    public static string ComputeSha1(ReadOnlySpan<byte> source) => Convert.ToHexStringLower(SHA1.HashData(source));

    /// <exception cref="LuaCompileException">It is none.</exception>
    public static Prototype Compile(string source, string name = "@user_script") =>
        Rewrite(LuaState.Create().Load(source, name).Proto);

    /// <summary>What is wrong with a source. The library names some of the words with signs of its own.</summary>
    public static string Describe(LuaCompileException e) =>
        e.Message.All(char.IsAscii) ? e.Message : $"{e.ChunkName}:{e.Position.Line}: syntax error near {e.NearToken}";

    // They may stand in the first line: #!lua flags=no-writes
    private static string[] FlagsOf(string source)
    {
        const string Option = "flags=";
        if (!source.StartsWith("#!", StringComparison.Ordinal))
        {
            return [];
        }

        var words = HeadOf(source);
        CommandException.ThrowIf(
            words is not ["lua", ..], $"ERR Unexpected engine in script shebang: {words.FirstOrDefault()}");
        var unknown = words.Skip(1).FirstOrDefault(static word => !word.StartsWith(Option, StringComparison.Ordinal));
        CommandException.ThrowIf(unknown is not null, $"ERR Unknown lua shebang option: {unknown}");
        string[] flags = [.. words.Skip(1).SelectMany(static word => word[Option.Length..].Split(','))];
        unknown = flags.FirstOrDefault(static flag => !KnownFlags.Contains(flag));
        CommandException.ThrowIf(unknown is not null, $"ERR Unexpected flag in script shebang: {unknown}");
        return flags;
    }

    // A library says in its first line what it is called: #!lua name=shop
    private static string LibraryNameOf(string source)
    {
        const string Option = "name=";
        CommandException.ThrowIf(!source.StartsWith("#!", StringComparison.Ordinal), "ERR Missing library metadata");
        var words = HeadOf(source);
        CommandException.ThrowIf(words is not ["lua", ..], $"ERR Engine '{words.FirstOrDefault()}' not found");
        var unknown = words.Skip(1).FirstOrDefault(static word => !word.StartsWith(Option, StringComparison.Ordinal));
        CommandException.ThrowIf(unknown is not null, $"ERR Invalid metadata value given: {unknown}");
        CommandException.ThrowIf(
            words.Length > 2, "ERR Invalid metadata value, name argument was given multiple times");
        CommandException.ThrowIf(words.Length < 2, "ERR Library name was not given");
        return IsValidName(words[1][Option.Length..])
            ? words[1][Option.Length..]
            : throw new CommandException($"ERR {InvalidNameError}");
    }

    /// <summary>Whether a library or a function can be called so.</summary>
    public static bool IsValidName(string name) =>
        name.Length > 0 && name.All(static sign => char.IsAsciiLetterOrDigit(sign) || sign == '_');

    private static string[] HeadOf(string source) =>
        source[2..].Split('\n')[0].Split(' ', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private static Prototype Rewrite(Prototype from)
    {
        var code = new List<Instruction>();
        var lines = new List<int>();
        var places = new int[from.Code.Length + 1];
        for (var i = 0; i < from.Code.Length; i++)
        {
            places[i] = code.Count;
            code.AddRange(Replace(from.Code[i], from.Constants.Length, from.MaxStackSize));
            lines.AddRange(Enumerable.Repeat(from.LineInfo[i], code.Count - places[i]));
        }

        places[^1] = from.Constants.Length + 1 < Instruction.MaxArgBx ? code.Count : throw TooLong(from);
        for (var i = 0; i < from.Code.Length; i++)
        {
            if (from.Code[i] is { OpCode: OpCode.Jmp or OpCode.ForLoop or OpCode.ForPrep or OpCode.TForLoop } jump)
            {
                var distance = places[i + 1 + jump.SBx] - places[i] - 1;
                jump.SBx = Math.Abs(distance) < Instruction.MaxArgSBx ? distance : throw TooLong(from);
                code[places[i]] = jump;
            }
        }

        return new Prototype(
            from.ChunkName,
            from.LineDefined,
            from.LastLineDefined,
            from.ParameterCount,
            from.MaxStackSize + 2,
            from.HasVariableArguments,
            [.. from.Constants, StringLibrary.Join, TableLibrary.Length],
            [.. code],
            [.. from.ChildPrototypes.ToArray().Select(Rewrite)],
            [.. lines],
            [.. from.LocalVariables.ToArray().Select(variable =>
                variable with { StartPc = places[variable.StartPc], EndPc = places[variable.EndPc] })],
            from.UpValues.ToArray());
    }

    private static LuaCompileException TooLong(Prototype function) =>
        new("user_script", new SourcePosition { Line = function.LineDefined }, 0, "function too long", nearToken: null);

    // A call that ends a function is one like any other here, since errors are to name its line.
    private static IEnumerable<Instruction> Replace(Instruction instruction, int functions, int free) =>
        instruction.OpCode switch
        {
            OpCode.Concat => CallJoin(instruction, functions),
            OpCode.Len =>
            [
                Instruction.CreateABx(OpCode.LoadK, free, functions + 1),
                Instruction.CreateABC(OpCode.Move, free + 1, instruction.B, 0),
                Instruction.CreateABC(OpCode.Call, free, 2, 2),
                Instruction.CreateABC(OpCode.Move, instruction.A, free, 0),
            ],
            OpCode.TailCall => [Instruction.CreateABC(OpCode.Call, instruction.A, instruction.B, 0)],
            _ => [instruction],
        };

    // The operands stand in registers B to C, which nothing needs afterwards. They move up by one, for the function to
    // stand before them.
    private static IEnumerable<Instruction> CallJoin(Instruction concat, int join)
    {
        var first = concat.B;
        var last = concat.C;
        for (var i = last; i >= first; i--)
        {
            yield return Instruction.CreateABC(OpCode.Move, i + 1, i, 0);
        }

        yield return Instruction.CreateABx(OpCode.LoadK, first, join);
        yield return Instruction.CreateABC(OpCode.Call, first, last - first + 2, 2);
        yield return Instruction.CreateABC(OpCode.Move, concat.A, first, 0);
    }
}
