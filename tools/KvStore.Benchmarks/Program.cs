using System.CommandLine;
using KvStore.Analysis.Common;
using KvStore.Benchmarks;
using Spectre.Console;

const int MinConsoleWidth = 130; // In a narrow terminal, wrapped lines are better than truncated numbers.
AnsiConsole.Profile.Width = Math.Max(AnsiConsole.Profile.Width, MinConsoleWidth);

var root = new RootCommand("Measures throughput and latency, alongside Redis, Valkey, Garnet and etcd.");
BenchSettings.CreateBinder().Attach(root, new BenchCommand(AnsiConsole.Console).RunAsync);
return await ToolRunner.RunAsync(root, args);
