using KvStore.Cli.Import;
using KvStore.Rdb;

namespace KvStore.Tests.Cli;

public sealed class SpoolTests
{
    [Fact]
    public void Everything_that_the_source_sent_is_read_before_its_end_is_reported()
    {
        var sent = new byte[3 << 20];
        new Random(1).NextBytes(sent);
        using var source = new MemoryStream(sent);
        using var spool = new Spool(source);
        var reader = new RdbReader(spool.ReadAtLeast);

        Assert.Equal(sent[0], reader.ReadByte());
        Assert.True(reader.Read(sent.Length - 1).Span.SequenceEqual(sent.AsSpan(1)));
        var error = Assert.Throws<IOException>(() => reader.ReadByte());
        Assert.StartsWith("Lost the connection to the source", error.Message, StringComparison.Ordinal);
    }
}
