using System.Buffers;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>What must hold for every command that a fuzz target executes.</summary>
internal static class CommandChecks
{
    private const int MaxSteps = 50_000; // What a command may take on the replication loop.

    /// <summary>Executes a command line, and then <paramref name="rest"/> as further arguments.</summary>
    public static Reply ExecuteChecked(this CommandHarness store, string command, params byte[][] rest) =>
        store.ExecuteChecked([.. RedisClient.SplitArguments(command).Select(Encoding.UTF8.GetBytes), .. rest]);

    /// <summary>Executes a command, and checks its cost, its log entry, and that its reply can be sent.</summary>
    public static Reply ExecuteChecked(this CommandHarness store, byte[][] request)
    {
        try
        {
            var reply = store.Execute(request);
            reply.WriteTo(new ArrayBufferWriter<byte>(), isResp3: false);
            reply.WriteTo(new ArrayBufferWriter<byte>(), isResp3: true);
            Assert.InRange(store.Steps, 0, MaxSteps);
            if (reply.Kind == ReplyKind.Error)
            {
                Assert.Matches(@"^[A-Z]+ [^\r\n]*\z", reply.ToText());
                Assert.Null(store.LastEntry);
            }
            else if (store.LastEntry is { } entry)
            {
                EntryValidator.Validate(entry);
                BackupValidator.Validate(entry);
            }

            return reply;
        }
        catch (Exception e)
        {
            var arguments = request.Select(argument => PrintableText.QuoteKey(argument));
            throw new InvalidOperationException($"The command was {string.Join(' ', arguments)}", e);
        }
    }
}
