// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.util.Map;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/**
 * Tells Spring Boot the driver of a {@code jdbc:chxa:} URL, which is not in its fixed list. Only Spring Boot loads this
 * class, and a program's own properties go first.
 */
final class SpringBootDefaults implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        ConfigurableEnvironment environment = context.getEnvironment();
        String url;
        try {
            url = environment.getProperty("spring.datasource.url");
        } catch (IllegalArgumentException e) {
            return; // it has a placeholder that gets its value later
        }
        if (Configuration.isJdbcUrl(url)) {
            environment.getPropertySources().addLast(new MapPropertySource("chxa", Map.of(
                "spring.datasource.driver-class-name", ChxaDriver.class.getName(),
                "spring.datasource.xa.data-source-class-name", ChxaXADataSource.class.getName())));
        }
    }
}
