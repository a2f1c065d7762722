using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Lua;

namespace KvStore.Scripting;

/// <summary>Carries out a command for a script.</summary>
internal delegate Reply ScriptCommandExecutor(Transaction keys, Arguments request, bool isReadOnly);

/// <summary>
/// One run of a script: what it reads and changes, what it has set for itself, and what it has taken so far.
/// </summary>
/// <param name="execute">Carries out a command for the script.</param>
internal sealed class ScriptContext(Transaction keys, ScriptCommandExecutor execute)
{
    private const int StepsMax = 1_000_000;
    private const int BytesMax = 128 << 20; // Of all that it allocates, also of what it forgets.
    private const int ChangesMax = 50_000;

    private const string InRegistry = "run"; // Where Lua keeps what belongs to the host, and no script sees it.

    private readonly long _allocatedBefore = GC.GetAllocatedBytesForCurrentThread();
    private TimeSpan _lookedAt = ThreadCpuTime.Now;

    /// <summary>What others are to be told once the script is done.</summary>
    public List<Publication> Publications { get; } = [];

    /// <summary>What the script sees without naming a library: its own, and behind that what all see.</summary>
    public required LuaTable Globals { get; init; }

    /// <summary>Whether the script may change nothing.</summary>
    public bool IsReadOnly { get; set; }

    /// <summary>Whether the script wants replies as RESP3 has them.</summary>
    public bool IsResp3 { get; set; }

    /// <summary>The functions of a library, while it names them; null else.</summary>
    public List<LibraryFunction>? RegisteredFunctions { get; set; }

    /// <summary>How many functions that call the script's are waiting for them.</summary>
    public int CallDepth { get; set; }

    public Random? Random { get; set; }

    public CjsonOptions Json { get; } = new();

    /// <summary>The run that calls a function.</summary>
    public static ScriptContext Of(LuaState state) => state.Registry[InRegistry].Read<ScriptContext>();

    /// <summary>Says which run the functions find that a script calls; null for none.</summary>
    public static void Put(LuaState state, ScriptContext? run) =>
        state.Registry[InRegistry] = run is null ? LuaValue.Nil : LuaValue.FromObject(run);

    /// <summary>Notes that the script has taken some time, so that it ends if that is too much.</summary>
    /// <param name="steps">What it should have taken. If it took far longer, that counts.</param>
    /// <exception cref="ScriptLimitException">It takes too much.</exception>
    /// <exception cref="OffloadRequiredException">It takes too long for this thread.</exception>
    public void Charge(long steps)
    {
        var now = ThreadCpuTime.Now;
        keys.Steps += Math.Max(steps, (long)(now - _lookedAt).TotalMicroseconds / 4);
        _lookedAt = now;
        if (keys.Steps > StepsMax)
        {
            throw new ScriptLimitException("ERR the script takes longer than about a second. Nothing was changed.");
        }

        if (GC.GetAllocatedBytesForCurrentThread() - _allocatedBefore > BytesMax)
        {
            throw new ScriptLimitException(
                $"ERR the script takes more than {BytesMax} bytes of memory. Nothing was changed.");
        }
    }

    /// <summary>Carries out a command for the script.</summary>
    public Reply Execute(Arguments request)
    {
        try
        {
            var reply = execute(keys, request, IsReadOnly);
            if (reply.Publications is { } told)
            {
                Publications.AddRange(told);
                reply = 0; // Nobody has heard it yet.
            }

            return keys.WrittenBytes <= Transaction.MaxWrittenBytes
                && keys.Writes.Count + Publications.Count <= ChangesMax ? reply
                : throw new ScriptLimitException(
                    $"ERR a script writes at most {ChangesMax} rows and {Transaction.MaxWrittenBytes} bytes. Nothing was changed.");
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
        catch (StorageException e)
        {
            throw new OperationCanceledException(e.Message, e); // No script catches that.
        }
    }
}

/// <summary>A function that a library has named.</summary>
/// <param name="Callback">What clients call.</param>
/// <param name="Flags">As those of a script.</param>
internal sealed record LibraryFunction(string Name, LuaValue Callback, string? Description, string[] Flags);

/// <summary>A script takes more than any may. All that it has decided is void.</summary>
internal sealed class ScriptLimitException(string text) : OperationCanceledException(text);
