using System.CommandLine;
using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;

var quorum = new Command(
    "quorum", "Compares the latency of each write quorum with theory, and checks that replicas converge.");
QuorumSettings.CreateBinder().Attach(quorum, new QuorumCommand(Console.Out).RunAsync);
return await ToolRunner.RunAsync(new RootCommand("Experiments with a KvStore cluster.") { quorum }, args);
