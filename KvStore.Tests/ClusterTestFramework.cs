using System.Reflection;
using KvStore.Tests.Analysis;
using KvStore.Tests.Integration;
using Xunit.Abstractions;
using Xunit.Sdk;

[assembly: TestFramework("KvStore.Tests.ClusterTestFramework", "KvStore.Tests")]

namespace KvStore.Tests;

/// <summary>
/// Runs the collections of real clusters at the same time, once all other tests are done: they need a machine that does
/// not compute, and mostly wait for elections themselves. xunit alone would run them one after another.
/// </summary>
public sealed class ClusterTestFramework(IMessageSink messages) : XunitTestFramework(messages)
{
    private static readonly string[] Waiting = [IntegrationTests.Name, AnalysisTests.Name];

    protected override ITestFrameworkExecutor CreateExecutor(AssemblyName assemblyName) =>
        new Executor(assemblyName, SourceInformationProvider, DiagnosticMessageSink);

    private sealed class Executor(AssemblyName name, ISourceInformationProvider sources, IMessageSink messages)
        : XunitTestFrameworkExecutor(name, sources, messages)
    {
        protected override async void RunTestCases(
            IEnumerable<IXunitTestCase> testCases,
            IMessageSink executionMessageSink,
            ITestFrameworkExecutionOptions executionOptions)
        {
            using var runner =
                new Runner(TestAssembly, testCases, DiagnosticMessageSink, executionMessageSink, executionOptions);
            await runner.RunAsync();
        }
    }

    private sealed class Runner(
        ITestAssembly assembly,
        IEnumerable<IXunitTestCase> cases,
        IMessageSink messages,
        IMessageSink results,
        ITestFrameworkExecutionOptions options)
        : XunitTestAssemblyRunner(assembly, cases, messages, results, options)
    {
        protected override async Task<RunSummary> RunTestCollectionsAsync(
            IMessageBus messageBus, CancellationTokenSource cancellationTokenSource)
        {
            var all = TestCases.ToLookup(test =>
                Waiting.Contains(test.TestMethod.TestClass.TestCollection.DisplayName));
            TestCases = all[false];
            var total = await base.RunTestCollectionsAsync(messageBus, cancellationTokenSource);
            var clusters =
                all[true].GroupBy(test => test.TestMethod.TestClass.TestCollection, TestCollectionComparer.Instance);
            foreach (var summary in await Task.WhenAll(clusters.Select(collection => Task.Run(
                () => RunTestCollectionAsync(messageBus, collection.Key, collection, cancellationTokenSource)))))
            {
                total.Aggregate(summary);
            }

            return total;
        }
    }
}
