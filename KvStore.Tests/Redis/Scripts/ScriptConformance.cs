using System.Buffers;

namespace KvStore.Tests.Redis;

/// <summary>
/// The base of the tests that expect Redis's replies from scripts. KvStore.SystemTests runs each of them again on a
/// real Redis, so that no expectation is a guess.
/// </summary>
public abstract class ScriptConformance : IDisposable
{
    private CommandHarness? _store;

    public void Dispose()
    {
        _store?.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <summary>Executes a request on a server that was empty before the test, and returns the RESP2 reply.</summary>
    protected virtual byte[] Execute(params byte[][] request)
    {
        _store ??= new CommandHarness(cacheBytes: 1 << 20) { MaxScriptSteps = 100_000_000 };
        var output = new ArrayBufferWriter<byte>();
        _store.Execute(request).WriteTo(output, isResp3: false);
        return output.WrittenSpan.ToArray();
    }

    /// <summary>Executes a request, and returns its reply with a space in place of every line break.</summary>
    protected string Run(params string[] request) =>
        Encoding.UTF8.GetString(Execute(Array.ConvertAll(request, Encoding.UTF8.GetBytes)))
            .TrimEnd()
            .ReplaceLineEndings(" ");

    /// <summary>Runs a script without keys or arguments.</summary>
    protected string Eval(string script) => Run("EVAL", script, "0");
}
