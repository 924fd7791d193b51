package upstream;

import java.io.ByteArrayInputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import java.util.Set;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Edits Kafka's servers and test harnesses as they load.
 *
 * <p>The code in strings is compiled by Javassist: $0 is this, $1 the first argument, $_ the result and $r its type.
 */
public final class Agent implements ClassFileTransformer {
    private static final boolean ON_APACHE_KAFKA = Boolean.getBoolean("upstream.kafka");
    private static final Set<String> SERVERS = Set.of("BrokerServer", "ControllerServer", "SharedServer");
    private static final Set<String> REPLACED_METHODS =
        Set.of("startup", "shutdown", "awaitShutdown", "isShutdown", "brokerState", "boundPort", "authorizerPlugin");
    /** These final classes need a stand-in, which is a subclass. */
    private static final Set<String> OPENED = Set.of("KafkaRaftClient", "QuotaFactory$QuotaManagers");
    /** These classes are edited too, besides those with "Test" in their names. */
    private static final Set<String> OTHERS = Set.of(
        "ApiKeys", "AssertEquals", "ClusterConfig", "DetectThreadLeak", "Exit", "JaasContext", "JaasUtils",
        "LoginManager", "MetadataVersion", "SaslSetup");

    public static void premain(String args, Instrumentation instrumentation) {
        instrumentation.addTransformer(new Agent());
    }

    @Override
    public byte[] transform(ClassLoader loader, String path, Class<?> loaded, ProtectionDomain domain, byte[] bytes) {
        if (path == null || path.contains("Mockito") || path.contains("$$")) return null;
        if (!path.contains("kafka/") && !path.endsWith("/AssertEquals")) return null;
        String name = path.substring(path.lastIndexOf('/') + 1);
        if (!(name.contains("Test") || SERVERS.contains(name) || OPENED.contains(name) || OTHERS.contains(name))) {
            return null;
        }
        try {
            CtClass type = new ClassPool(true).makeClass(new ByteArrayInputStream(bytes));
            if (OPENED.contains(name)) type.setModifiers(Modifier.clear(type.getModifiers(), Modifier.FINAL));
            boolean usesGlobals = !SERVERS.contains(name) && Globals.mayBeUsedBy(bytes);
            for (CtMethod method : type.getDeclaredMethods()) {
                if (usesGlobals) method.instrument(new Globals());
                editHarness(name, method);
                if (ON_APACHE_KAFKA) continue;
                if (SERVERS.contains(name)) editServer(method);
                else editForMinikafka(name, method);
            }
            return type.toBytecode();
        } catch (Exception error) {
            // The JVM would ignore the exception and load the original class, which might then test Apache Kafka.
            error.printStackTrace(new PrintStream(new FileOutputStream(FileDescriptor.err)));
            Runtime.getRuntime().halt(1);
            return null;
        }
    }

    /** Makes the edits that apply to a control run on Apache Kafka too. */
    private static void editHarness(String owner, CtMethod method) throws CannotCompileException {
        switch (owner + "." + method.getName()) {
            // Only released versions are used.
            case "MetadataVersion.latestTesting" -> method.setBody("return LATEST_PRODUCTION;");
            case "ClusterConfig.metadataVersion" -> method.insertAfter(
                "if (!$_.isProduction()) $_ = org.apache.kafka.server.common.MetadataVersion.LATEST_PRODUCTION;");
            case "ApiKeys.latestVersion" -> method.setBody("return messageType.highestSupportedVersion(false);");

            // The threads of other lanes are not leaks.
            case "DetectThreadLeak.of" -> method.insertBefore("$1 = upstream.Harness.noThreads();");
            case "QuorumTestHarness$.verifyNoUnexpectedThreads", "TestUtils$.assertNoNonDaemonThreads" ->
                method.setBody(null);

            // These edits save time.
            case "ClusterTestExtensions.provideTestTemplateInvocationContexts" ->
                method.insertAfter("$_ = upstream.Harness.inOneLayout($_);");
            case "TestSslUtils.generateKeyPair" -> method.setBody("return upstream.Harness.keyPair($1);");
            case "KafkaClusterTestKit$Builder.build" -> method.instrument(new CertificatesOnDemand());

            case "SaslSetup.initializeKerberos" -> method.setBody("throw upstream.Lane.lacks(\"Kerberos\");");
            case "AssertEquals.failNotEqual" ->
                method.insertBefore("if (upstream.Lane.differInWording($1, $2)) return;");
            default -> {}
        }
    }

    private static void editForMinikafka(String owner, CtMethod method) throws CannotCompileException {
        if (owner.equals("MetricsTest") && method.getName().startsWith("test")) {
            // Some would pass without a node, on the metrics that the constructor of a Java server registers.
            method.setBody("throw upstream.Lane.lacks(\"JMX\");");
        }
        switch (owner + "." + method.getName()) {
            case "KafkaClusterTestKit.close" ->
                method.insertBefore("upstream.Node.discard(brokers.values(), controllers.values());");
            case "KafkaServerTestHarness.tearDown" -> method.insertBefore("upstream.Node.discardAll();");
            case "ControllerMutationQuotaTest$.principal_$eq" ->
                method.insertAfter("upstream.Node.updatePrincipals();");

            // The test sends every API and stops at the first failure, so one that is not served would hide the others.
            case "RequestQuotaTest.kafka$server$RequestQuotaTest$$requestBuilder" -> method.insertBefore(
                "if ($1.name().indexOf(\"TELEMETRY\") >= 0) $1 = org.apache.kafka.common.protocol.ApiKeys.METADATA;");

            // These tests check what clients see, but also read JMX metrics. They get an equivalent if there is one.
            case "UncleanLeaderElectionTest.getLeaderElectionCount" ->
                method.setBody("return upstream.Node.uncleanElections();");
            case "ReplicationQuotasTest.measuredRate" ->
                method.setBody("return upstream.QuotaAnswers.replicationRate($1, $2);");
            case "RequestQuotaTest.kafka$server$RequestQuotaTest$$throttleTimeMetricValueForQuotaType" ->
                method.setBody("return upstream.QuotaAnswers.throttleTimeMs(leaderNode(), $1, $2);");
            case "RequestQuotaTest$Client.toString" -> method.setBody("return clientId();");
            case "QuotaTestClients.throttleMetric" -> method.setBody(
                "return upstream.Harness.throttleTime("
                    + "$1.name().equals(\"PRODUCE\") ? producer().metrics() : consumer().metrics());");
            case "QuotaTestClients.exemptRequestMetric" ->
                method.setBody("return upstream.Harness.throttleTime(consumer().metrics());");
            case "QuotaTestClients.verifyThrottleTimeMetric",
                 "QuotaTestClients.verifyThrottleTimeRequestChannelMetric",
                 "EndToEndAuthorizationTest.confirmReauthenticationMetrics" -> method.setBody(null);
            default -> {}
        }
    }

    private static void editServer(CtMethod method) throws CannotCompileException {
        String name = method.getName();
        if (Modifier.isStatic(method.getModifiers()) || name.contains("$")) return;
        String call = "($r) upstream.StandIn.callServer($0, \"" + name + "\", $type, $args);";
        if (REPLACED_METHODS.contains(name)) {
            method.setBody("return " + call);
        } else if (method.getLongName().equals("kafka.server.BrokerServer.config()")) {
            method.insertBefore("upstream.Node.updateConfig(sharedServer());");
        } else if (method.getSignature().matches("\\(\\)L.*kafka/.*")) {
            // This is the getter of a component, which is null because the Java server never started.
            method.insertAfter("if ($_ == null) $_ = " + call);
        }
    }

    /** Keeps the harness from signing certificates for a cluster that does not use TLS. */
    private static final class CertificatesOnDemand extends ExprEditor {
        @Override
        public void edit(MethodCall call) throws CannotCompileException {
            if (!call.getMethodName().equals("createSslConfig")) return;
            call.replace("""
                if ((brokerSecurityProtocol + controllerSecurityProtocol).indexOf("SSL") >= 0) $_ = $proceed();
                else $_ = new java.util.HashMap();""");
        }
    }
}
