// SPDX-License-Identifier: Apache-2.0
package shop;

import com.zaxxer.hikari.HikariDataSource;
import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/** A Spring Boot program around the manual's class Orders, with the manual's properties. */
@SpringBootApplication
public class Shop {
    public static void main(String[] args) throws Exception {
        try (ConfigurableApplicationContext context = SpringApplication.run(Shop.class, args)) {
            Orders orders = context.getBean(Orders.class);
            JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
            TransactionTemplate transaction = context.getBean(TransactionTemplate.class);
            orders.place(1, "apples", 3);
            try {
                orders.place(2, "pears", 0);
            } catch (IllegalArgumentException e) {
                System.out.println("= " + e.getMessage());
            }
            try {
                transaction.executeWithoutResult(status -> jdbc.update("TRUNCATE TABLE items"));
            } catch (DataAccessException e) {
                System.out.println("= " + e.getMostSpecificCause().getMessage());
            }
            System.out.println("= idle: " + context.getBean(HikariDataSource.class).getHikariPoolMXBean()
                .getIdleConnections());
            System.out.println("? nothing is open");
            System.in.read();
            transaction.setTimeout(60);
            transaction.executeWithoutResult(status -> jdbc.batchUpdate("INSERT INTO items VALUES (?, ?, ?)",
                List.of(new Object[] {3, "plums", 1}, new Object[] {4, "figs", 2})));
        }
    }
}
