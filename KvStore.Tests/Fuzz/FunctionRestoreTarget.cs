using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>Restores function libraries, and then lists, calls, dumps and deletes them.</summary>
internal sealed class FunctionRestoreTarget : FuzzTarget
{
    private static readonly string[] Libraries = ["one", "two"];

    protected override Task<bool> RunAsync(Random random)
    {
        var payload = RdbSamples.ToPayload(random.MutateFrames(Libraries.Select(CreateLibrary)));
        using var store = new CommandHarness(random.Next(3));
        if (store.ExecuteChecked("FUNCTION RESTORE", payload).Kind == ReplyKind.Error)
        {
            return Task.FromResult(false);
        }

        var dump = store.ExecuteChecked("FUNCTION DUMP").Text.ToArray();
        Assert.Equal("OK", store.ExecuteChecked("FUNCTION RESTORE", dump, "FLUSH"u8.ToArray()).ToText());
        Assert.Equal(dump, store.ExecuteChecked("FUNCTION DUMP").Text.ToArray());
        Array.ForEach(Libraries, name => store.ExecuteChecked($"FCALL {name} 0"));
        foreach (var library in store.ExecuteChecked("FUNCTION LIST WITHCODE").Items!)
        {
            Assert.Equal("OK", store.ExecuteChecked("FUNCTION DELETE", library.Items![1].Text.ToArray()).ToText());
        }

        Assert.Equal("*0", store.Run("FUNCTION", "LIST"));
        return Task.FromResult(true);
    }

    private static byte[] CreateLibrary(string name)
    {
        var source = Encoding.UTF8.GetBytes($"#!lua name={name}\nredis.register_function('{name}', function() end)");
        return RdbPayload.WriteLibraries([source])[..^RdbSamples.FooterBytes];
    }
}
