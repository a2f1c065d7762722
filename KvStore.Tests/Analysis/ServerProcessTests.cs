using KvStore.Analysis.Common;

namespace KvStore.Tests.Analysis;

public sealed class ServerProcessTests
{
    [Fact]
    public void A_program_that_is_not_installed_has_no_version() =>
        Assert.Null(ServerProcess.GetNameAndVersion("no-such-program"));
}
